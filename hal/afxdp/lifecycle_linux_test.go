package afxdp

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// If an interface is deleted, or moved away, the calls of both queues fail, and a sleeper
// wakes.
func TestInterfaceGone(t *testing.T) {
	testenv.FullOnly(t, "a series of devices")
	t.Parallel()
	for name, remove := range map[string]func(c cable){
		"deleted":           func(c cable) { c.near.Run("ip", "link", "delete", "veth0") },
		"peer deleted":      func(c cable) { c.far.Run("ip", "link", "delete", "eth0") },
		"deleted, with GSO": func(c cable) { c.near.Run("ip", "link", "delete", "veth0") },
		"moved":             func(c cable) { c.near.Run("ip", "link", "set", "veth0", "netns", c.far.Name()) },
	} {
		t.Run(name, func(t *testing.T) {
			c := variant{}.cable(t)
			dev := c.open(t, keysOfCase(name))
			rx, tx := firstQueue(t, dev)
			s := sleeper(t, dev)
			done := make(chan error, 1)
			go func() {
				fs := make([]hal.Frame, 32)
				for {
					n, err := rx.Rx(fs)
					if err != nil {
						done <- err
						return
					}
					rx.Release(fs[:n])
					if n > 0 {
						continue
					}
					if err := s.Wait(time.Time{}); err != nil {
						done <- fmt.Errorf("Wait: %w", err)
						return
					}
				}
			}()
			remove(c)
			select {
			case err := <-done:
				wantGone(t, "Rx", err)
			case <-time.After(testenv.Patience):
				t.Fatal("the sleeper sleeps on")
			}
			fs := make([]hal.Frame, 1)
			_, err := tx.Alloc(fs, 60)
			wantGone(t, "Alloc", err)
			wantGone(t, "Flush", tx.Flush())
			_, err = tx.Tx(nil)
			wantGone(t, "Tx", err)
			if got := dev.Info().Link; got != hal.LinkDown {
				t.Errorf("the link is %v", got)
			}
			if err := dev.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// keysOfCase returns the keys of the spec for a subtest of that name.
func keysOfCase(name string) string {
	if strings.HasSuffix(name, "with GSO") {
		return "?filter=all&gso=on"
	}
	return "?filter=all"
}

func wantGone(t *testing.T, call string, err error) {
	t.Helper()
	if !errors.Is(err, unix.ENODEV) || !strings.Contains(err.Error(), "veth0 is gone") {
		t.Errorf("%s without an interface: %v", call, err)
	}
}

// While an interface is down, or has no carrier, sent packets are lost and counted. The device
// works again when the interface is up, and the sleeper wakes.
func TestInterfaceDown(t *testing.T) {
	testenv.FullOnly(t, "a series of devices")
	t.Parallel()
	for name, set := range map[string]func(c cable, how string){
		"interface":         func(c cable, how string) { c.near.Run("ip", "link", "set", "veth0", how) },
		"carrier, with GSO": func(c cable, how string) { c.far.Run("ip", "link", "set", "eth0", how) },
		"carrier":           func(c cable, how string) { c.far.Run("ip", "link", "set", "eth0", how) },
	} {
		t.Run(name, func(t *testing.T) {
			c := variant{}.cable(t)
			dev := c.open(t, keysOfCase(name))
			rx, tx := firstQueue(t, dev)
			far := c.far.PacketSocket(t, "eth0")
			linkIs(t, dev, hal.LinkUp)
			set(c, "down")
			linkIs(t, dev, hal.LinkDown)
			for range 10 {
				if !send(t, tx, broadcast(60)) {
					t.Fatal("a device that is down does not take a packet")
				}
			}
			if got := hal.StatsOf(dev).Drops["tx-link-down"]; got != 10 {
				t.Errorf("%d packets are counted as lost, want 10", got)
			}
			if _, err := rx.Rx(make([]hal.Frame, 32)); err != nil { // packets that came before may be there
				t.Errorf("Rx of an interface that is down: %v", err)
			}
			set(c, "up")
			linkIs(t, dev, hal.LinkUp)
			testenv.WaitUntil(t, "a packet arrives", func() bool {
				send(t, tx, broadcast(60))
				_, err := far.Recv(time.Millisecond)
				return err == nil
			})
		})
	}
}

func linkIs(t *testing.T, dev hal.Device, want hal.Link) {
	t.Helper()
	testenv.WaitUntil(t, fmt.Sprint("the link is ", want), func() bool { return dev.Info().Link == want })
}

// Packets that the kernel drops while it sends them are counted, one at a time with a pause
// between, and do not stay in the ring.
func TestKernelDropsAreCounted(t *testing.T) {
	t.Parallel()
	c := variant{}.cable(t)
	dev := c.open(t, "?filter=all")
	_, tx := firstQueue(t, dev)
	c.far.Run("ip", "link", "set", "eth0", "down")
	linkIs(t, dev, hal.LinkDown)
	d := dev.(*device)
	// Restore the state that the device has until the kernel's message arrives. The watch ends
	// first, because each later message would mark the link as down again.
	d.link.close()
	d.link.down.Store(false)
	const n = 5
	for range n {
		fill(t, tx, broadcast(60))
	}
	testenv.WaitUntil(t, "the ring is empty", func() bool {
		if err := tx.Flush(); err != nil {
			t.Fatal(err)
		}
		_, waits := tx.(hal.Pending).Pending()
		return !waits
	})
	q := &d.queues[0].tx
	if got := hal.StatsOf(dev).Drops["tx-busy"]; got != n || len(q.pool.free) != q.layout.tx {
		t.Errorf("%d of %d packets are counted as lost, and %d of %d chunks are back", got, n, len(q.pool.free), q.layout.tx)
	}
}

// Packets in the ring when the interface goes down are sent when it is up again. The caller
// only has to flush when the sleeper wakes.
func TestRingSurvivesDown(t *testing.T) {
	c := variant{}.cable(t)
	dev := c.open(t, "?filter=all")
	_, tx := firstQueue(t, dev)
	far := c.far.PacketSocket(t, "eth0")
	s := sleeper(t, dev)
	fill(t, tx, broadcast(99)) // without the doorbell
	c.near.Run("ip", "link", "set", "veth0", "down")
	linkIs(t, dev, hal.LinkDown)
	if err := tx.Flush(); err != nil {
		t.Fatal(err)
	}
	if at, ok := tx.(hal.Pending).Pending(); ok {
		t.Errorf("wants to be flushed at %v, which would be in vain", at)
	}
	c.near.Run("ip", "link", "set", "veth0", "up")
	for {
		if err := s.Wait(time.Now().Add(testenv.Patience)); err != nil {
			t.Fatal(err)
		}
		if err := tx.Flush(); err != nil {
			t.Fatal(err)
		}
		for {
			p, err := far.Recv(time.Millisecond)
			if err != nil {
				break
			}
			if len(p) == 99 {
				return
			}
		}
	}
}

// A device is opened and closed fifty times in one process. Nothing is left behind, and the
// queue is free again in time.
func TestReopen(t *testing.T) {
	testenv.FullOnly(t, "a series of devices")
	if testenv.RunInChild(t) {
		return
	}
	c := variant{queues: 2}.cable(t)
	var before int
	for i := range 50 {
		dev := c.open(t, "?queues=2")
		if mappedRings(t) == 0 {
			t.Fatal("the rings of an open device are not found")
		}
		if err := dev.Close(); err != nil {
			t.Fatal(err)
		}
		if i == 0 { // after the first time, so that things made once are not counted
			before = descriptors(t)
		}
	}
	if after := descriptors(t); after > before {
		t.Errorf("%d descriptors are open, %d after the first time", after, before)
	}
	if n := mappedRings(t); n > 0 {
		t.Errorf("%d rings are still mapped", n)
	}
}

// mappedRings counts the rings of AF_XDP sockets that are mapped into this process.
func mappedRings(t *testing.T) int {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(maps), "socket:[")
}

func descriptors(t *testing.T) int {
	t.Helper()
	names, err := filepath.Glob("/proc/self/fd/*")
	if err != nil {
		t.Fatal(err)
	}
	return len(names)
}

// A queue belongs to one socket.
func TestQueueTaken(t *testing.T) {
	c := variant{}.cable(t)
	c.open(t, "?filter=all")
	dev, err := c.tryOpen("?filter=all")
	if err == nil {
		dev.Close()
		t.Fatal("a second device is opened on the same queue")
	}
	if !errors.Is(err, unix.EBUSY) || strings.Contains(err.Error(), "\n") {
		t.Errorf("the error is %q", err)
	}
}
