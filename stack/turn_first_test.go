package stack

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// polledDevice is an end of a wire whose rx queue is a hal.Looker that asks for no pause, and no hal.Notifier.
type polledDevice struct {
	hal.Device
	hal.RxQueue
	arrived, looking, overlapped atomic.Bool
	looksLeft                    int // until a Look calls then
	then                         func()
}

func (d *polledDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	_, tx, err := d.Device.Queue(i)
	return d, tx, err
}

func (d *polledDevice) Rx(fs []hal.Frame) (n int, err error) {
	d.arrived.Store(false)
	if n, err = d.RxQueue.Rx(fs); n == len(fs) {
		d.arrived.Store(true)
	}
	return n, err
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

// newPolledPair is newConnPair with a polledDevice on h, the server's host, and a second connection of the net API. h has no
// background poller and refuses leaders, so only spin finds frames that arrive during a call.
func newPolledPair(t *testing.T) (tk *connPair, near, far net.Conn, h *Host, d *polledDevice) {
	tk = &connPair{T: t}
	da, db, err := loopback.Pair(loopback.Config{NoGSO: true})
	tk.must(err)
	rx, _, err := db.Queue(0)
	tk.must(err)
	d = &polledDevice{Device: db, RxQueue: rx}
	rx.(hal.Notifier).Notify(func() { d.arrived.Store(true) })
	cfg := Config{NoAddressCheck: true}
	h = host(t, cfg, "b", d, "10.0.0.2/24")
	tk.client, tk.server = api.New(host(t, cfg, "a", da, "10.0.0.1/24"), api.Config{}), api.New(h, api.Config{})
	tk.near, tk.far = tk.connect(7)
	ln, err := tk.server.Net().Listen("tcp", ":8")
	tk.must(err)
	near, err = tk.client.Net().Dial("tcp", "10.0.0.2:8")
	tk.must(err)
	far, err = ln.Accept()
	tk.must(err)
	refuseLeaders(h, true)
	h.own.loop.RequestTurn()
	<-*private[chan struct{}](&h.own.loop, "pollerEnded")
	h.Turn()
	watchdog := time.AfterFunc(patience, func() { h.Close() })
	t.Cleanup(func() { watchdog.Stop() })
	return tk, near, far, h, d
}

func refuseLeaders(h *Host, refuse bool) { private[atomic.Bool](&h.own.loop, "closed").Store(refuse) }

func TestReadReceivesBySpin(t *testing.T) {
	_, near, far, _, d := newPolledPair(t)
	d.looksLeft, d.then = loop.MaxSpins/2, func() { near.Write([]byte("abc")) }
	p := make([]byte, 8)
	if n, err := far.Read(p); string(p[:n]) != "abc" {
		t.Errorf("read %q: %v", p[:n], err)
	}
}

func TestWaitNextReceivesBySpin(t *testing.T) {
	tk, _, _, _, d := newPolledPair(t)
	d.looksLeft, d.then = loop.MaxSpins/2, func() { tk.send("abc") }
	pop, done := tk.token(tk.server.Pop(tk.far)), make([]api.Completion, 1)
	if _, err := tk.server.WaitNext(t.Context(), done); done[0].Token != pop || done[0].N != 3 {
		t.Errorf("%+v: %v", done[0], err)
	}
}

// A Read polls first in spin and then as the leader. In both it can be ended, and a second spin stays out of Look.
func TestSpinEndsAndLooksAlone(t *testing.T) {
	for _, looks := range []int{1, 2 * loop.MaxSpins} {
		for want, end := range map[error]func(net.Conn){
			os.ErrDeadlineExceeded: func(c net.Conn) { c.SetReadDeadline(time.Now()) },
			net.ErrClosed:          func(c net.Conn) { c.Close() },
		} {
			_, _, far, h, d := newPolledPair(t)
			refuseLeaders(h, false)
			ended := make(chan struct{})
			d.looksLeft, d.then = looks, func() {
				h.own.loop.Spin()
				go func() { end(far); close(ended) }()
			}
			if _, err := far.Read(make([]byte, 1)); !errors.Is(err, want) || d.overlapped.Load() {
				t.Fatalf("after %d polls: %v, want %v; calls of Look overlap: %v", looks, err, want, d.overlapped.Load())
			}
			<-ended
		}
	}
}
