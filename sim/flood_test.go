package sim

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

const (
	uplinkRate    = 4_000_000 // bits per second
	floodRate     = 12        // frames per millisecond
	floodDuration = 1500 * time.Millisecond
	honestClients = 4 // so that several cores have a connection
)

// A host on a narrow link serves an honest client, while another host floods it with a random mix
// of packets. The client's latency and the host's memory stay within the bounds that
// docs/reference/limits.md states.
func TestFloodStallsNoOtherPeer(t *testing.T) {
	testenv.FullOnly(t, "floods on both TCPs")
	for _, tcp := range []string{stack.TCPRingtail, stack.TCPGVisor} {
		for _, cores := range []int{1, 4} {
			for seed := range uint64(testenv.Size(1, 3, 99)) {
				t.Run(fmt.Sprintf("%s/%d cores/seed %d", tcp, cores, seed), func(t *testing.T) {
					Run(t, seed, func(w *World) {
						serveDuringFlood(w, tcp, cores)
					})
				})
			}
		}
	}
}

func serveDuringFlood(w *World, tcp string, cores int) {
	w.SetTCP(tcp)
	attacker, client := w.Host("attacker"), w.Host("client")
	w.Host("backend")
	server := w.NewHost("server", HostConfig{Stack: stack.Config{
		Cores:  cores,
		Routes: []stack.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: attacker.Addr()}},
		Limits: stack.Limits{Neighbors: floodNeighbors},
	}})
	uplink := newNarrowUplink(w, server)
	ln, err := server.Net().Listen("tcp", fmt.Sprint(":", openPort))
	if err != nil {
		w.T.Fatal(err)
	}
	go echotest.Serve(ln)
	if _, err := server.Net().ListenPacket("udp", fmt.Sprint(":", openPort)); err != nil { // it is never read
		w.T.Fatal(err)
	}
	dial := func() net.Conn {
		c, err := client.Net().Dial("tcp", fmt.Sprint("server:", openPort))
		if err != nil {
			w.T.Fatal(err)
		}
		return c
	}
	var conns []net.Conn
	for range honestClients {
		conns = append(conns, dial())
	}

	dialBackEnd := func() {
		c, err := server.Net().Dial("udp", fmt.Sprint("backend:", openPort))
		if err == nil {
			_, err = c.Write(nil)
		}
		if err != nil {
			w.T.Error(err)
		}
	}

	f := newFlood(w.Rand("flood"), floodSources[w.Seed()%3], attacker.ports[0], server.ports[0])
	w.T.Logf("the flood: %v", f)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for range floodDuration / time.Millisecond {
			time.Sleep(time.Millisecond)
			w.loop.do(func() { f.send(floodRate) })
		}
	}()

	// A response waits for the packets in the device, and for the burst that the shares may add.
	bound := uplink.longestDelay(f.longestReply()) + transmissionTime(2*8<<10) + 4*DefaultDelay
	var slowest time.Duration
	for i := 0; !isClosed(ended); i++ {
		if i == honestClients { // the flood must not keep the host from resolving another neighbor
			dialBackEnd()
		}
		slowest = max(slowest, echoLatency(w, conns[i%len(conns)]))
		time.Sleep(20 * time.Millisecond)
	}
	if slowest > bound {
		w.T.Errorf("the slowest echo took %v, want at most %v", slowest, bound)
	}

	// No reply to the flood waits for more than half a second. The SYN may be lost once meanwhile.
	begin := time.Now()
	echoLatency(w, dial())
	if took, most := time.Since(begin), time.Second+2*bound; took > most {
		w.T.Errorf("a new client was served after %v, want at most %v", took, most)
	}

	heap := liveHeap()
	server.Crash()
	held := heap - liveHeap()
	limit := f.memoryBound(tcp, cores)
	w.T.Logf("the slowest echo took %v of %v, and the host held %d of %d KiB", slowest, bound, held>>10, limit>>10)
	if held > limit {
		w.T.Errorf("the host held %d KiB, want at most %d", held>>10, limit>>10)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func echoLatency(w *World, c net.Conn) time.Duration {
	begin := time.Now()
	message := make([]byte, 100)
	if _, err := c.Write(message); err != nil {
		w.T.Fatal(err)
	}
	if _, err := io.ReadFull(c, message); err != nil {
		w.T.Fatal(err)
	}
	return time.Since(begin)
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // the first collection only moves the contents of pools to their victim caches
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// A narrowUplink takes a host's frames no faster than uplinkRate, so the host's device fills up as
// a real NIC does. The Rate of a Link alone would drop frames behind the device.
type narrowUplink struct {
	hal.RxQueue
	w      *World
	burst  int       // frames that are taken at a time: the longest chain
	freeAt time.Time // when the frames that were taken have been sent
}

func newNarrowUplink(w *World, h *Host) *narrowUplink {
	h.Cable(0).SetUp(Link{Faults: wrap.Faults{Delay: DefaultDelay, Rate: uplinkRate, Queue: 1000}})
	p := h.ports[0]
	u := &narrowUplink{RxQueue: p.rx, w: w, burst: p.far.Info().MaxChain}
	var tick func()
	tick = func() {
		if p.far == nil {
			return
		}
		h.rxPending = true
		w.loop.schedule(h)
		w.loop.addEvent(w.loop.now+int64(time.Millisecond), classAction, 0, tick)
	}
	w.loop.do(func() {
		p.rx = u
		tick()
	})
	return u
}

// Rx takes as many bursts as the link could have begun since it became free, but at most those of
// one millisecond. With one burst for each call, short frames would get a fraction of the rate.
func (u *narrowUplink) Rx(frames []hal.Frame) (taken int, err error) {
	now := u.w.loop.at(u.w.loop.now)
	if earliest := now.Add(-time.Millisecond); u.freeAt.Before(earliest) {
		u.freeAt = earliest
	}
	for !now.Before(u.freeAt) && taken+u.burst <= len(frames) {
		burst := frames[taken : taken+u.burst]
		n, err := u.RxQueue.Rx(burst)
		if n == 0 {
			return taken, err
		}
		for _, f := range burst[:n] {
			u.freeAt = u.freeAt.Add(transmissionTime(len(f.Data)))
		}
		taken += n
	}
	return taken, nil
}

// longestDelay returns how long a frame can wait behind other frames of at most size bytes. It may
// find the ring full while a burst is on the cable, and the link notices only once per millisecond
// that it is free.
func (u *narrowUplink) longestDelay(size int) time.Duration {
	bursts := ringFrames/u.burst + 3
	return transmissionTime(bursts*u.burst*size) + time.Millisecond
}

func transmissionTime(bytes int) time.Duration {
	return time.Duration(bytes) * 8 * time.Second / uplinkRate
}
