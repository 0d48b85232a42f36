//go:build dpdk && cgo && linux

package dpdk

import (
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A flood sends and receives through a port without a pause, in two goroutines, until the port
// is closed. It only rests if nothing moves.
type flood struct {
	dev            hal.Device
	received, sent atomic.Uint64
	done           sync.WaitGroup
}

func startFlood(d hal.Device) *flood {
	f := &flood{dev: d}
	f.done.Go(f.receive)
	f.done.Go(f.send)
	return f
}

func (f *flood) wait() { f.done.Wait() }

func (f *flood) receive() {
	rx, _, err := f.dev.Queue(0)
	fs := make([]hal.Frame, max(64, f.dev.Info().MaxChain))
	for err == nil {
		var n int
		n, err = rx.Rx(fs)
		rx.Release(fs[:n])
		f.received.Add(uint64(n))
		pauseIfIdle(n)
	}
}

func (f *flood) send() {
	_, tx, err := f.dev.Queue(0)
	fs := make([]hal.Frame, 32)
	for err == nil {
		n := 0
		for n < len(fs) {
			got, e := tx.Alloc(fs[n:], 1000)
			if err = e; got == 0 {
				break
			}
			n += got
		}
		sent := 0
		if err == nil {
			sent, err = tx.Tx(fs[:n])
		}
		tx.Release(fs[sent:n])
		f.sent.Add(uint64(sent))
		pauseIfIdle(sent)
	}
}

func pauseIfIdle(moved int) {
	if moved == 0 {
		time.Sleep(10 * time.Microsecond)
	}
}

// waitTraffic waits until packets move in both directions.
func (f *flood) waitTraffic(t *testing.T) {
	t.Helper()
	r, s := f.received.Load(), f.sent.Load()
	for deadline := time.Now().Add(testenv.Patience); f.received.Load() == r || f.sent.Load() == s; time.Sleep(100 * time.Microsecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the flood stands still: %d received, %d sent", f.received.Load()-r, f.sent.Load()-s)
		}
	}
}

// Either end leaves in the middle of bursts, in every possible way. DPDK then unmaps memory, in
// threads of its own, while goroutines read and write it.
func TestPeerLeavesUnderBursts(t *testing.T) {
	needDPDK(t)
	for _, j := range sharedLinks {
		t.Run(j.name, func(t *testing.T) {
			rounds := 12
			switch {
			case testenv.Long():
				rounds = 400
			case j.name == "virtio_user", j.name == "vhost":
				rounds = 3 // DPDK takes a second to close vhost
			}
			c := &floodedLink{sharedLink: j, path: filepath.Join(t.TempDir(), "socket")}
			for n := range rounds {
				c.connect(t)
				c.closeOne(t, n)
			}
			c.close(t)
		})
	}
}

// floodedLink is a sharedLink with a flood at each end. An end that has left is opened again.
type floodedLink struct {
	sharedLink
	path string
	dev  hal.Device // at this end; nil: closed
	here *flood
	peer *child // nil: killed
	open bool   // the peer's port is open
}

// connect opens the ends that are closed, and returns when packets move at both.
func (c *floodedLink) connect(t *testing.T) {
	t.Helper()
	open := []func(*testing.T){c.openPeer, c.openHere}
	if c.devServes {
		slices.Reverse(open)
	}
	for _, f := range open {
		f(t)
	}
	waitLink(t, c.dev, hal.LinkUp)
	c.here.waitTraffic(t)
}

func (c *floodedLink) openPeer(t *testing.T) {
	if c.open {
		return
	}
	if c.peer == nil {
		c.peer = startChild(t)
	}
	if _, err := c.peer.call(message{Open: c.spec(c.far, c.path), Flood: true}); err != nil {
		t.Fatalf("the other end: %v", err)
	}
	c.open = true
}

func (c *floodedLink) openHere(t *testing.T) {
	if c.dev != nil {
		return
	}
	dev, err := hal.Open(c.spec(c.sharedLink.dev, c.path))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dev.Close() }) // so that a failed test does not disturb the next one
	c.dev, c.here = dev, startFlood(dev)
}

// closeOne ends one of the ports, usually the peer's, by Close or by a kill.
func (c *floodedLink) closeOne(t *testing.T, n int) {
	t.Helper()
	switch n % 4 {
	case 2:
		c.closeHere(t)
		if c.name == "vhost" {
			c.closePeer(t) // it does not connect again
		}
		return
	case 1:
		c.peer.kill()
		c.peer, c.open = nil, false
	default:
		c.closePeer(t)
	}
	waitLink(t, c.dev, hal.LinkDown)
	if c.name == "virtio_user" {
		c.closeHere(t) // it connects when it is opened only
	}
}

func (c *floodedLink) closePeer(t *testing.T) {
	t.Helper()
	if _, err := c.peer.call(message{Close: true}); err != nil {
		t.Fatalf("the other end: %v", err)
	}
	c.open = false
}

func (c *floodedLink) closeHere(t *testing.T) {
	t.Helper()
	if err := c.dev.Close(); err != nil {
		t.Errorf("Close: %v", err)
	}
	c.here.wait()
	c.dev = nil
}

func (c *floodedLink) close(t *testing.T) {
	if c.dev != nil {
		c.closeHere(t)
	}
	if c.open {
		c.peer.closePort(t)
	} else if c.peer != nil {
		c.peer.release()
	}
}

// Clients connect to the socket of a memif server and leave again, some before the server's
// hello and some never, while the server is closed and opened. They do no harm to the server,
// or to a proper client that comes later.
func TestServerSurvivesStrayClients(t *testing.T) {
	needDPDK(t)
	rounds := 20
	if testenv.Long() {
		rounds = 400
	}
	j := sharedLinks[1]
	path := filepath.Join(t.TempDir(), "socket")
	var connected atomic.Uint64
	var done sync.WaitGroup
	stop := make(chan struct{})
	for i := range 2 {
		done.Go(func() { connectRepeatedly(path, i == 0, &connected, stop) })
	}
	for range rounds {
		dev, err := hal.Open(j.spec(j.dev, path))
		if err != nil {
			t.Fatal(err)
		}
		for was := connected.Load(); connected.Load() < was+10; {
			time.Sleep(10 * time.Microsecond)
		}
		if err := dev.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	}
	close(stop)
	done.Wait()
	es := &childPorts{sharedLink: j}
	es.link(t, t.TempDir())
}

// connectRepeatedly connects to a socket of memif again and again. If stays is set it keeps the
// last few connections open.
func connectRepeatedly(path string, stays bool, connected *atomic.Uint64, stop chan struct{}) {
	kept := make([]net.Conn, 4)
	for i := 0; ; i++ {
		select {
		case <-stop:
			for _, c := range kept {
				if c != nil {
					c.Close()
				}
			}
			return
		default:
		}
		c, err := net.Dial("unixpacket", path)
		if err != nil {
			time.Sleep(10 * time.Microsecond)
			continue
		}
		connected.Add(1)
		if !stays {
			c.Close()
			continue
		}
		if at := i % len(kept); kept[at] != nil {
			kept[at].Close()
		}
		kept[i%len(kept)] = c
	}
}
