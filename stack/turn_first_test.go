package stack

import (
	"errors"
	"math"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// polledDevice is an end of a wire whose rx queue is a hal.Looker that asks for no pause, and no hal.Notifier.
type polledDevice struct {
	hal.Device
	hal.RxQueue
	arrived, looking, overlapped atomic.Bool
	bursts                       atomic.Int64 // the calls of Rx
	loans                        atomic.Int64 // the received frames that are not released
	looksLeft                    int          // until a Look calls then
	then                         func()
}

func (d *polledDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	_, tx, err := d.Device.Queue(i)
	return d, tx, err
}

func (d *polledDevice) Rx(fs []hal.Frame) (n int, err error) {
	d.bursts.Add(1)
	d.arrived.Store(false)
	if n, err = d.RxQueue.Rx(fs); n == len(fs) {
		d.arrived.Store(true)
	}
	d.loans.Add(int64(n))
	return n, err
}

func (d *polledDevice) Release(fs []hal.Frame) {
	d.loans.Add(-int64(len(fs)))
	d.RxQueue.Release(fs)
}

func (d *polledDevice) Look() (ready bool, again time.Duration) {
	if d.looking.Swap(true) {
		d.overlapped.Store(true)
		return false, 0
	}
	defer d.looking.Store(false)
	if d.looksLeft--; d.looksLeft == 0 {
		d.then()
	}
	return d.arrived.Load(), 0
}

// A polledPair is a connPair whose server has a polledDevice, with a second connection of the net
// API. Until allowLeaders is called, only Spin finds the frames that arrive during a call.
type polledPair struct {
	*connPair
	clientConn, serverConn net.Conn
	host                   *Host      // the server
	loop                   *loop.Loop // the server's
	dev                    *polledDevice
	allowLeaders           func()
}

func newPolledPair(t *testing.T) polledPair {
	tk := &connPair{T: t}
	da, db, err := loopback.Pair(loopback.Config{NoGSO: true})
	tk.must(err)
	rx, _, err := db.Queue(0)
	tk.must(err)
	d := &polledDevice{Device: db, RxQueue: rx}
	rx.(hal.Notifier).Notify(func() { d.arrived.Store(true) })
	cfg := Config{NoAddressCheck: true}
	h := host(t, cfg, "b", d, "10.0.0.2/24")
	tk.client, tk.server = api.New(host(t, cfg, "a", da, "10.0.0.1/24"), api.Config{}), api.New(h, api.Config{})
	tk.near, tk.far = tk.connect(7)
	ln, err := tk.server.Net().Listen("tcp", ":8")
	tk.must(err)
	near, err := tk.client.Net().Dial("tcp", "10.0.0.2:8")
	tk.must(err)
	far, err := ln.Accept()
	tk.must(err)
	allowLeaders := refuseLeaders(t, &h.own.loop)
	h.Turn()
	watchdog := time.AfterFunc(testenv.Patience, func() { h.Close() })
	t.Cleanup(func() { watchdog.Stop() })
	return polledPair{connPair: tk, clientConn: near, serverConn: far, host: h, loop: &h.own.loop, dev: d, allowLeaders: allowLeaders}
}

// refuseLeaders occupies the leader's role with a goroutine that never receives, until allow is
// called or the test ends. The poller does not receive either while it stands by.
func refuseLeaders(t *testing.T, l *loop.Loop) (allow func()) {
	l.Do(func() { l.Received(math.MaxInt64/2, 0) }) // the devices never count as neglected
	leads, allowed := make(chan bool), make(chan struct{})
	go func() {
		led, _ := l.Leaders().Lead(func() error {
			leads <- true
			<-allowed
			return nil
		})
		if !led {
			leads <- false
		}
	}()
	if !<-leads {
		t.Fatal("another goroutine leads")
	}
	allow = sync.OnceFunc(func() { close(allowed) })
	t.Cleanup(allow)
	// A poller that gives up the role runs one more turn, and a call does not spin during a turn.
	testenv.WaitUntil(t, "the poller is parked", func() bool { return isPollerParked(l) })
	return allow
}

func isPollerParked(l *loop.Loop) bool {
	mu := private[sync.Mutex](l.Leaders(), "mu")
	mu.Lock()
	defer mu.Unlock()
	return *private[bool](l.Leaders(), "pollerParked")
}

func TestReadReceivesBySpin(t *testing.T) {
	p := newPolledPair(t)
	p.dev.looksLeft, p.dev.then = loop.MaxSpins/2, func() { p.clientConn.Write([]byte("abc")) }
	buf := make([]byte, 8)
	if n, err := p.serverConn.Read(buf); string(buf[:n]) != "abc" {
		t.Errorf("read %q: %v", buf[:n], err)
	}
}

func TestWaitNextReceivesBySpin(t *testing.T) {
	p := newPolledPair(t)
	p.dev.looksLeft, p.dev.then = loop.MaxSpins/2, func() { p.send("abc") }
	pop, done := p.token(p.server.Pop(p.far)), make([]api.Completion, 1)
	if _, err := p.server.WaitNext(t.Context(), done); done[0].Token != pop || done[0].N != 3 {
		t.Errorf("%+v: %v", done[0], err)
	}
}

// The response carries the ACK of its request, so nothing keeps the next wait from spinning.
func TestNoAckIsDeferredAfterBatch(t *testing.T) {
	p := newPolledPair(t)
	subs := []api.Submission{{Op: api.OpPop, QD: p.far}, {Op: api.OpPush, QD: p.far, SGA: api.SGAOf([]byte("ok"))}}
	for range 3 {
		p.must(p.server.SubmitAll(subs))
		p.wait(p.server, subs[1].Token)
		p.loop.Do(func() {
			if p.loop.Has(loop.DeferredAcks) {
				t.Error("an ACK is still deferred after the response")
			}
		})
		p.pop(p.client, p.near)
		p.send("abc")
		for p.server.Stats().Pending > 0 {
			p.loop.Turn()
		}
		p.mustPop(subs[0].Token, "abc")
	}
}

// A Read polls first in spin and then as the leader. In both it can be ended, and a second spin stays out of Look.
func TestSpinEndsAndLooksAlone(t *testing.T) {
	for _, looks := range []int{1, 2 * loop.MaxSpins} {
		for want, end := range map[error]func(net.Conn){
			os.ErrDeadlineExceeded: func(c net.Conn) { c.SetReadDeadline(time.Now()) },
			net.ErrClosed:          func(c net.Conn) { c.Close() },
		} {
			p := newPolledPair(t)
			d, ended := p.dev, make(chan struct{})
			interrupt := func() {
				p.loop.Spin()
				go func() { end(p.serverConn); close(ended) }()
			}
			d.looksLeft, d.then = 1, func() { // the Read has begun to spin
				p.allowLeaders()
				d.looksLeft, d.then = looks, interrupt
			}
			if _, err := p.serverConn.Read(make([]byte, 1)); !errors.Is(err, want) || d.overlapped.Load() {
				t.Fatalf("after %d polls: %v, want %v; calls of Look overlap: %v", looks, err, want, d.overlapped.Load())
			}
			<-ended
		}
	}
}

// In real time, EOF completes a waiting pop without an op. It must not overtake the last bytes,
// nor stand in for a reset.
func TestWaitingPopGetsTheEndOfItsStream(t *testing.T) {
	p := newQuietPair(t)
	popAfter := func(act func()) api.Completion {
		id := p.token(p.server.Pop(p.far))
		act()
		p.turnUntil(func() bool { return p.server.Stats().Pending == 0 })
		c, _ := p.server.Wait(t.Context(), id)
		c.SGA.Free()
		return c
	}
	closeClient := func() { p.must(p.client.Close(p.near)) }
	if c := popAfter(closeClient); !c.EOF || c.N != 0 || c.Err != nil {
		t.Errorf("after a FIN: %+v", c)
	}
	p.reconnect()
	if c := popAfter(func() { p.send("abc"); closeClient() }); c.EOF || c.N != 3 {
		t.Errorf("after bytes and a FIN: %+v", c)
	}
	p.reconnect()
	p.must(p.client.SetOption(p.near, api.Linger(0)))
	if c := popAfter(closeClient); c.EOF || !errors.Is(c.Err, syscall.ECONNRESET) {
		t.Errorf("after a reset: %+v", c)
	}
}

type eofReader struct {
	callersRead
	hasEOF bool
}

var _ direct.EOFReader = (*eofReader)(nil)

func (r *eofReader) ReachedEOF() bool {
	r.hasEOF = true
	return true
}

func TestEOFNeedsNoOp(t *testing.T) {
	p := newQuietPair(t)
	s, r := p.reconnect(), new(eofReader)
	p.turnUntil(func() bool { return s.PopHeld(r) })
	p.must(p.client.Close(p.near))
	p.turnUntil(func() bool { return !s.flow.HasReader() })
	if !r.hasEOF {
		t.Error("the reader was asked for an op")
	}
}

func TestPassedPacketsDoNotStarveTheDevice(t *testing.T) {
	p := newPolledPair(t)
	e := p.host.own
	p.loop.Do(func() {
		p.dev.arrived.Store(false)
		p.send("abc")
		testenv.WaitUntil(t, "the request has reached the device", p.dev.arrived.Load)
		before := e.flows.PacketsIn()
		p.loop.Take(loop.Receive)
		p.loop.Request(loop.ReceivePassed | loop.DeferredFrames)
		if e.RunTurn(loop.ForWork); e.flows.PacketsIn() != before {
			t.Error("the turn has received frames that wait for the program")
		}
		p.loop.Take(loop.DeferredFrames)
		p.loop.Request(loop.ReceivePassed)
		if e.RunTurn(loop.ForWork); e.flows.PacketsIn() == before {
			t.Error("the turn has left the device's frames")
		}
		e.clock.Unfreeze()
	})
}
