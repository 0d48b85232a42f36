package netstack

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	wgtun "golang.zx2c4.com/wireguard/tun"

	"github.com/ringtail-net/ringtail/api"
)

// bench/wireguard compares this package with the original, which doesn't build with every gVisor.
// The tests here take the place of wireguard-go, in virtual time.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// must returns v, and panics after an error.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func create(t *testing.T, addrs ...string) (wgtun.Device, *Net) {
	var ips []netip.Addr
	for _, a := range addrs {
		ips = append(ips, netip.MustParseAddr(a))
	}
	d, n, err := CreateNetTUN(ips, nil, 1420)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d, n
}

// readBatch reads as wireguard-go does, with more buffers than the device has asked for.
func readBatch(d wgtun.Device) ([][]byte, error) {
	bufs, sizes := slices.Collect(slices.Chunk(make([]byte, 128*1420), 1420)), make([]int, 128)
	n, err := d.Read(bufs, sizes, 0)
	for i := range n {
		bufs[i] = bufs[i][:sizes[i]]
	}
	return bufs[:n], err
}

// A link carries the packets of one direction between two devices.
type link struct{ packets, longestBatch int }

func (l *link) carry(from, to wgtun.Device) {
	for batch, err := readBatch(from); err == nil; batch, err = readBatch(from) {
		l.packets += len(batch)
		l.longestBatch = max(l.longestBatch, len(batch))
		to.Write(batch, 0)
		time.Sleep(time.Millisecond) // the host fills its queue meanwhile
	}
}

// connect returns both ends of a TCP connection to addr, and the client's device with its outgoing link.
func connect(t *testing.T, addr string) (client, server net.Conn, near wgtun.Device, out *link) {
	t.Cleanup(func() { time.Sleep(time.Second) }) // the links end
	near, nearNet := create(t, "10.9.0.2", "fd00::2")
	far, farNet := create(t, "10.9.0.1", "fd00::1")
	out = new(link)
	go out.carry(near, far)
	go new(link).carry(far, near)
	ln := must(farNet.ListenTCP(&net.TCPAddr{Port: 7}))
	return must(nearNet.Dial("tcp", addr)), must(ln.Accept()), near, out
}

func TestTCPComesInBatches(t *testing.T) {
	for _, addr := range []string{"10.9.0.1:7", "[fd00::1]:7"} {
		synctest.Test(t, func(t *testing.T) {
			client, server, _, out := connect(t, addr)
			sent := bytes.Repeat([]byte("0123456789"), 50_000)
			go func() { client.Write(sent); client.Close() }()
			if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("%s: %d of %d bytes arrived: %v", addr, len(got), len(sent), err)
			}
			if synctest.Wait(); out.longestBatch != tcpBatch {
				t.Errorf("%s: the longest batch has %d packets, want %d", addr, out.longestBatch, tcpBatch)
			}
		})
	}
}

func TestUDPComesOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, n := create(t, "10.9.0.2")
		c := must(n.Dial("udp", "10.9.0.1:7"))
		for range 50 {
			must(c.Write([]byte("flood")))
		}
		synctest.Wait()
		for range 50 {
			if batch := must(readBatch(d)); len(batch) != 1 {
				t.Fatalf("a batch of %d datagrams", len(batch))
			}
		}
	})
}

// Any packet would make wireguard-go begin a handshake.
func TestIdleTunnelIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := create(t, "10.9.0.2", "fd00::2")
		time.AfterFunc(time.Hour, func() { d.Close() })
		if batch, err := readBatch(d); !errors.Is(err, os.ErrClosed) {
			t.Errorf("a new host sent %x, %v", batch, err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		_, _, _, out := connect(t, "10.9.0.1:7")
		time.Sleep(time.Second)
		synctest.Wait()
		before := out.packets
		time.Sleep(time.Hour)
		if synctest.Wait(); out.packets != before {
			t.Errorf("an idle connection sent %d packets", out.packets-before)
		}
	})
}

func TestCloseDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, n := create(t, "10.9.0.2")
		must(must(n.Dial("udp", "10.9.0.1:7")).Write([]byte("nobody reads the device")))
		start := time.Now()
		if err := errors.Join(d.Close(), d.Close()); err != nil || time.Since(start) >= time.Second {
			t.Errorf("Close took %v of virtual time: %v", time.Since(start), err)
		}
		if e := <-d.Events(); e != wgtun.EventUp {
			t.Errorf("the first event is %v", e)
		}
		if _, open := <-d.Events(); open {
			t.Error("the events have not ended")
		}
	})
}

func TestCloseDoesNotLookLikeEOF(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _, d, _ := connect(t, "10.9.0.1:7")
		time.AfterFunc(time.Second, func() { d.Close() })
		if _, err := io.ReadAll(client); err == nil {
			t.Error("the stream seems complete")
		}
	})
}

func TestLookupPutsIPv6First(t *testing.T) {
	_, n := create(t, "10.9.0.2", "fd00::2")
	ips := []netip.Addr{netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("2001:db8::1")}
	n.net.SetNames(api.Names{Hosts: map[string][]netip.Addr{"peer": ips}})
	if got := must(n.LookupHost("peer")); !slices.Equal(got, []string{"2001:db8::1", "10.9.0.1"}) {
		t.Errorf("got %v", got)
	}
}

func TestLoopbackStaysInside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := create(t, "10.9.0.2")
		must(n.ListenTCP(&net.TCPAddr{Port: 7}))
		if _, err := n.Dial("tcp", "localhost:7"); err != nil {
			t.Error(err)
		}
	})
}

func TestBadArguments(t *testing.T) {
	good := []netip.Addr{netip.MustParseAddr("10.9.0.2")}
	for _, test := range []struct {
		addrs, dns []netip.Addr
		mtu        int
	}{{good, nil, 0}, {good, nil, 1 << 16}, {[]netip.Addr{{}}, nil, 1420}, {good, []netip.Addr{{}}, 1420}} {
		if d, n, err := CreateNetTUN(test.addrs, test.dns, test.mtu); err == nil || d != nil || n != nil {
			t.Errorf("%+v: got %v, %v, %v", test, d, n, err)
		}
	}
}

// The original accepts a tunnel without addresses too.
func TestNoAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := create(t)
		if c, err := n.Dial("tcp", "10.9.0.1:7"); err == nil || c != nil {
			t.Errorf("got %v, %v", c, err)
		}
	})
}
