//go:build unix

package vm

import (
	"bytes"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

type datagramGuest struct {
	e end
	*net.UnixConn
}

// bind returns a guest at a path beside the device's. It connects its socket, as vfkit does, or not, as QEMU.
func (e end) bind(suffix string, connect bool) datagramGuest {
	e.Helper()
	g, local, err := datagramGuest{e: e}, &net.UnixAddr{Name: e.Info().Name + suffix}, error(nil)
	if os.Remove(local.Name); connect {
		g.UnixConn, err = net.DialUnix("unixgram", local, &net.UnixAddr{Name: e.Info().Name})
	} else {
		g.UnixConn, err = net.ListenUnixgram("unixgram", local)
	}
	e.check(err)
	e.Cleanup(func() { g.Close() })
	growBuffers(g.UnixConn)
	return g
}

func (g datagramGuest) send(frame []byte) {
	g.e.Helper()
	var err error
	if g.RemoteAddr() != nil {
		_, err = g.Write(frame)
	} else {
		_, err = g.WriteTo(frame, &net.UnixAddr{Name: g.e.Info().Name, Net: "unixgram"})
	}
	g.e.check(err)
}

// isServed passes a frame in each direction. Frames of a flood may come first.
func (g datagramGuest) isServed() {
	g.e.Helper()
	g.send(frameOf('g', 60))
	g.e.want(frameOf('g', 60))
	b := make([]byte, 2000)
	testenv.WaitUntil(g.e, "a frame at the guest", func() bool {
		g.e.check(g.e.Send(frameOf('h', 61))) // the device drops it while it is stalled
		for g.SetReadDeadline(time.Now().Add(10 * time.Millisecond)); ; {
			if n, err := g.Read(b); err != nil || bytes.Equal(b[:n], frameOf('h', 61)) {
				return err == nil
			}
		}
	})
}

func TestDatagramLengths(t *testing.T) {
	e := openEnd(t, "vm:"+testenv.SocketPath(t)+"?dgram")
	e.check(e.Send(frameOf('a', 60)))
	e.awaitDrops("tx-link-down", 1)

	g := e.bind("g", true)
	g.send([]byte("VFKT"))
	awaitLink(t, e.Device, hal.LinkUp)
	for _, size := range []int{0, 13, 70000, 65550, 65550, 65550, 14} {
		g.send(frameOf('a', size))
	}
	for _, size := range []int{65550, 65550, 65550, 14} {
		e.want(frameOf('a', size))
	}
	e.awaitDrops("rx-runt", 2)
	e.awaitDrops("rx-too-long", 1)

	// The greeting has no answer, and QEMU stops reading after an empty datagram.
	e.check(e.Send(nil))
	e.check(e.Send(frameOf('b', 60)))
	g.SetReadDeadline(time.Now().Add(testenv.Patience))
	if n, err := g.Read(make([]byte, 100)); n != 60 {
		t.Errorf("the guest's first datagram has %d bytes, %v", n, err)
	}
}

func TestDatagramGuests(t *testing.T) {
	for _, connect := range []bool{false, true} {
		e := openEnd(t, "vm:"+testenv.SocketPath(t)+"?dgram")
		unbound, err := dial("unixgram", e.Info().Name)
		e.check(err)
		unbound.Write(frameOf('u', 60))
		unbound.Close()
		e.awaitDrops("rx-other-guest", 1)

		first, second := e.bind("1", connect), e.bind("2", connect)
		first.isServed()
		second.send(frameOf('2', 60))
		e.awaitDrops("rx-other-guest", 2)
		e.flood()
		first.isServed() // it was only paused
		first.Close()
		second.isServed()
		e.flood()
		second.Close()
		e.bind("2", connect).isServed() // restarted, with the same path
	}
}

func TestFormatsDiffer(t *testing.T) {
	stream, dgram := testenv.SocketPath(t), testenv.SocketPath(t)
	openDevice(t, "vm:"+stream)
	openDevice(t, "vm:"+dgram+"?dgram")
	for _, spec := range []string{stream + "?connect&dgram", dgram + "?connect"} {
		if _, err := hal.Open("vm:" + spec); err == nil || !strings.Contains(err.Error(), "both ends need the key dgram") {
			t.Errorf("%s: %v", spec, err)
		}
	}
}

// QEMU binds the same path at each start.
func TestGuestsOfOnePathAreCounted(t *testing.T) {
	e := openEnd(t, "vm:"+testenv.SocketPath(t)+"?dgram")
	for want := uint64(1); want <= 3; want++ {
		g := e.bind(".guest", false)
		e.check(os.Chtimes(g.LocalAddr().String(), time.Time{}, time.Unix(int64(want), 0))) // no two guests start in one tick of the clock
		for range 2 {
			if g.isServed(); e.Info().Guests != want {
				t.Fatalf("guest %d has the number %d", want, e.Info().Guests)
			}
		}
		g.Close()
	}
}
