package host_test

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/stack"
)

// A tunnelEnd is one end of a link whose Write takes as long as its rate demands. A host's device
// is thus full, and drops nothing.
type tunnelEnd struct {
	in, out chan delayedPacket
	rate    int // in bytes per second
	delay   time.Duration
	closed  chan struct{}
	once    *sync.Once
}

type delayedPacket struct {
	data []byte
	due  time.Time
}

func (e tunnelEnd) MTU() (int, error) { return 1420, nil }
func (e tunnelEnd) BatchSize() int    { return 1 }

func (e tunnelEnd) Close() error {
	e.once.Do(func() { close(e.closed) })
	return nil
}

func (e tunnelEnd) Read(bufs [][]byte, sizes []int, offset int) (int, error) {
	select {
	case p := <-e.in:
		time.Sleep(time.Until(p.due))
		sizes[0] = copy(bufs[0][offset:], p.data)
		return 1, nil
	case <-e.closed:
		return 0, os.ErrClosed
	}
}

func (e tunnelEnd) Write(bufs [][]byte, offset int) (int, error) {
	for _, b := range bufs {
		time.Sleep(time.Duration(len(b)-offset) * time.Second / time.Duration(e.rate))
		select {
		case e.out <- delayedPacket{bytes.Clone(b[offset:]), time.Now().Add(e.delay)}:
		case <-e.closed:
			return 0, os.ErrClosed
		}
	}
	return len(bufs), nil
}

// openTunnel connects two hosts in a bubble, and returns a function that opens a connection.
func openTunnel(t *testing.T, rate int, rtt time.Duration, sender, receiver stack.Limits) (connect func() (out, in net.Conn)) {
	there, back := make(chan delayedPacket, 1<<12), make(chan delayedPacket, 1<<12)
	closed, once := make(chan struct{}), new(sync.Once)
	open := func(in, out chan delayedPacket, addr string, limits stack.Limits) *ringtail.Host {
		dev, err := tun.New(tunnelEnd{in, out, rate, rtt / 2, closed, once})
		if err != nil {
			t.Fatal(err)
		}
		h, err := ringtail.Open(ringtail.Config{Device: dev, Limits: limits, Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { h.Close() })
		return h
	}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // for the goroutines that pause
	a, b := open(back, there, "10.0.0.1/24", sender), open(there, back, "10.0.0.2/24", receiver)
	t.Cleanup(func() { once.Do(func() { close(closed) }) })
	ln, err := a.Net().Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	return func() (out, in net.Conn) {
		in, err := b.Net().Dial("tcp", "10.0.0.1:80")
		if err == nil {
			out, err = ln.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		return out, in
	}
}

// downloads are endless transfers that behave alike, and count their bytes together.
type downloads struct {
	readPause time.Duration // after each read
	lateness  time.Duration // of the writer, after each write that had to wait
	size      int           // of the reads and writes

	written, read atomic.Int64
}

func (d *downloads) start(n int, connect func() (out, in net.Conn)) {
	var conns [][2]net.Conn
	for range n {
		out, in := connect()
		conns = append(conns, [2]net.Conn{out, in})
	}
	for _, c := range conns {
		go d.write(c[0])
		go func() {
			for b := make([]byte, d.size); ; time.Sleep(d.readPause) {
				n, err := c[1].Read(b)
				if d.read.Add(int64(n)); err != nil {
					return
				}
			}
		}()
	}
}

func (d *downloads) write(c net.Conn) {
	for b := make([]byte, d.size); ; {
		began := time.Now()
		n, err := c.Write(b)
		if d.written.Add(int64(n)); err != nil {
			return
		}
		if time.Since(began) > 0 {
			time.Sleep(d.lateness)
		}
	}
}

// share waits for a time, and returns which part of a link's rate the downloads have used in it.
func (d *downloads) share(rate int, span time.Duration) float64 {
	before := d.read.Load()
	time.Sleep(span)
	return float64(d.read.Load()-before) / span.Seconds() / float64(rate)
}

// Each download gets a fiftieth of the link, so a little unsent data lasts for a long time. The last
// one has the link to itself, and needs more because its writer is late.
func TestDownloadsShareTheUnsentLimitOfAFullDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, rate, span = 50, 50_000_000, 200 * time.Millisecond
		connect := openTunnel(t, rate, 0, stack.Limits{}, stack.Limits{})
		var others []net.Conn
		crowd, last := downloads{size: 16 << 10}, downloads{size: 16 << 10, lateness: 4 * time.Millisecond}
		last.start(1, connect)
		crowd.start(n, func() (out, in net.Conn) {
			out, in = connect()
			others = append(others, in)
			return out, in
		})
		time.Sleep(span)
		share := crowd.share(rate, span)
		if each := (crowd.written.Load() - crowd.read.Load()) / n; each > 100e3 || share < 0.9 {
			t.Errorf("the downloads hold %d bytes each and use %.2f of the link, want at most 100 KB and 0.9", each, share)
		}
		for _, c := range others {
			c.Close()
		}
		time.Sleep(span)
		if share := last.share(rate, span); share < 0.9 {
			t.Errorf("the last download uses %.2f of the link, want 0.9", share)
		}
	})
}

func TestSlowReadersSpareAFastDownload(t *testing.T) {
	for name, c := range map[string]struct {
		sender, receiver stack.Limits
		after            time.Duration
	}{
		"their windows would fill the link":    {after: 1500 * time.Millisecond},
		"they would fill the sender's memory":  {sender: stack.Limits{MemoryPerPeer: 24 << 20}, after: 3 * time.Second},
		"they fill half the receiver's memory": {receiver: stack.Limits{MemoryPerPeer: 8 << 20}, after: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const rate = 10_000_000
				connect := openTunnel(t, rate, 40*time.Millisecond, c.sender, c.receiver)
				slow := downloads{size: 4 << 10, readPause: time.Second}
				fast := downloads{size: 16 << 10, lateness: 20 * time.Millisecond}
				slow.start(50, connect)
				fast.start(1, connect)
				time.Sleep(c.after)
				if share := fast.share(rate, time.Second); share < 0.8 {
					t.Errorf("the fast download uses %.2f of the link, want 0.8", share)
				}
			})
		})
	}
}

// The reader takes all that has arrived, four times a second. Its average rate per RTT is low, but
// only because the buffer is small.
func TestBufferGrowsForAReaderThatPolls(t *testing.T) {
	const rate = 10_000_000
	for _, rtt := range []time.Duration{0, 20 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			polled := downloads{size: 1 << 20, readPause: 250 * time.Millisecond}
			polled.start(1, openTunnel(t, rate, rtt, stack.Limits{}, stack.Limits{}))
			time.Sleep(1100 * time.Millisecond)
			if share := polled.share(rate, time.Second); share < 0.4 {
				t.Errorf("at an RTT of %v the download uses %.2f of the link, want 0.4 for 1 MiB per read", rtt, share)
			}
		})
	}
}
