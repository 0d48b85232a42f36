package wrap

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// retryAfter is how soon the device is tried again after it did not take a packet. The caller may
// call earlier. It may also have nothing more to send, and then it does not wait for the device to
// become writable.
const retryAfter = time.Millisecond

// injectTx is the tx queue of an [Injector]. A packet goes from the caller's frame (todo) through
// the faults into the delay queue. When it is due, it is copied into frames of the device (staged),
// which are sent in bursts.
type injectTx struct {
	*direction
	inner    hal.TxQueue
	headroom int

	todo    []hal.Frame // a packet of which a part is not in the delay queue yet
	todoBuf []byte      // its buffer
	slot    [1]hal.Frame

	frames  []hal.Frame     // of the device
	used    int             // how many of them are filled
	staged  []delayedPacket // the packets in them
	blocked bool            // the device takes fewer packets than are due
	refused bool            // Alloc or Tx has reported to the caller that there is no room

	notify atomic.Pointer[func()]
}

var (
	_ hal.TxQueue  = (*injectTx)(nil)
	_ hal.Pending  = (*injectTx)(nil)
	_ hal.Buffered = (*injectTx)(nil)
	_ hal.Notifier = (*injectTx)(nil)
)

func (t *injectTx) Unwrap() hal.TxQueue { return t.inner }

// Notify sets the function that is called when there is room again, here or in the device.
func (t *injectTx) Notify(f func()) {
	if f == nil {
		t.notify.Store(nil)
	} else {
		t.notify.Store(&f)
	}
	if n, ok := hal.As[hal.Notifier](t.inner); ok {
		n.Notify(f)
	}
}

func (t *injectTx) wake() {
	if f := t.notify.Load(); f != nil {
		(*f)()
	}
}

// Alloc lends memory of the Injector.
func (t *injectTx) Alloc(fs []hal.Frame, size int) (int, error) {
	switch {
	case t.dev.closed.Load():
		return 0, hal.ErrClosed
	case len(fs) == 0:
		return 0, hal.ErrShortBurst
	case size > maxGSO:
		return 0, hal.ErrTooLong
	}
	if err := t.makeRoom(); err != nil || t.refused || t.loans.available() == 0 {
		return 0, err
	}
	fs[0] = t.loans.lend(t.bufs.get(t.headroom+size), t.headroom)
	return 1, nil
}

// Tx takes packets, and gives the device those that are due.
func (t *injectTx) Tx(fs []hal.Frame) (int, error) {
	if t.dev.closed.Load() {
		return 0, hal.ErrClosed
	}
	now := t.now()
	n, err := 0, t.makeRoom()
	for err == nil && n < len(fs) && !t.refused {
		n += t.accept(fs[n:], now)
		err = t.stage(now)
		t.refused = !t.hasRoom() && n < len(fs)
	}
	return n, errors.Join(err, t.transmit())
}

// Flush gives the device the packets that are due, and rings its doorbell.
func (t *injectTx) Flush() error {
	if t.dev.closed.Load() {
		return hal.ErrClosed
	}
	if err := t.sendDue(); err != nil {
		return err
	}
	if t.refused && t.hasRoom() {
		t.refused = false
		t.wake()
	}
	return t.inner.Flush()
}

// Unsent returns how many packets are delayed, and how many the device has not sent yet.
func (t *injectTx) Unsent() int {
	if t.dev.closed.Load() {
		return 0
	}
	packets := t.delayed.len() + len(t.todo)
	if inner, ok := hal.As[hal.Buffered](t.inner); ok {
		packets += inner.Unsent()
	}
	return packets
}

// Release takes buffers back.
func (t *injectTx) Release(fs []hal.Frame) {
	for i := range fs {
		if buf := t.loans.end(&fs[i]); buf != nil {
			t.bufs.put(buf)
		}
	}
}

// hasRoom reports whether Tx can take a packet.
func (t *injectTx) hasRoom() bool { return !t.blocked && len(t.todo) == 0 && !t.delayed.full() }

// makeRoom tries to make room, and sets refused if there is none.
func (t *injectTx) makeRoom() (err error) {
	if !t.hasRoom() {
		err = t.sendDue()
	}
	t.refused = !t.hasRoom()
	return err
}

// sendDue gives the device the packets that are due.
func (t *injectTx) sendDue() error {
	err := t.stage(t.now())
	return errors.Join(err, t.transmit())
}

// accept takes the packet at the start of fs and returns how many frames it has. Alloc lends
// packets of one frame only, so a chain is malformed.
func (t *injectTx) accept(fs []hal.Frame, now time.Time) int {
	if fs[0].More {
		n := max(hal.ChainLen(fs), 1)
		t.Release(fs[:n])
		t.count.drops[dropMalformed].Add(1)
		return n
	}
	t.countPacket(len(fs[0].Data))
	t.todoBuf = t.loans.end(&fs[0])
	t.slot[0] = fs[0]
	t.todo = t.slot[:]
	t.unqueued.Store(1)
	t.resume(now)
	return 1
}

// resume continues with the packet that was taken last.
func (t *injectTx) resume(now time.Time) {
	if len(t.todo) == 0 || !t.enqueue(t.todo, now) {
		return
	}
	t.bufs.put(t.todoBuf)
	t.todo, t.todoBuf, t.slot[0] = nil, nil, hal.Frame{}
	t.unqueued.Store(0)
}

// stage copies the packets that are due into frames of the device, until there is none or the
// device is full. It sends whenever a burst is complete.
func (t *injectTx) stage(now time.Time) error {
	t.blocked = false
	for !t.blocked {
		t.resume(now)
		if t.used >= burst {
			if err := t.transmit(); err != nil || t.blocked {
				return err
			}
		}
		p, ok := t.delayed.pop(now)
		if !ok {
			return nil
		}
		n, err := t.inner.Alloc(t.frames[t.used:], len(p.packet))
		switch {
		case errors.Is(err, hal.ErrTooLong):
			t.count.drops[dropTooLong].Add(1)
			t.bufs.put(p.packet)
		case n == 0:
			t.putBack([]delayedPacket{p})
			return err
		default:
			fill(t.frames[t.used:t.used+n], p.packet)
			t.used += n
			t.staged = append(t.staged, p)
		}
	}
	return nil
}

// transmit sends the staged packets. Those that the device does not take go back into the delay
// queue.
func (t *injectTx) transmit() error {
	if t.used == 0 {
		return nil
	}
	n, err := t.inner.Tx(t.frames[:t.used])
	sent := packets(t.frames[:n])
	for _, p := range t.staged[:sent] {
		t.bufs.put(p.packet)
	}
	if n < t.used {
		t.inner.Release(t.frames[n:t.used])
		t.putBack(t.staged[sent:])
	}
	clear(t.staged)
	t.staged, t.used = t.staged[:0], 0
	return err
}

// putBack returns packets to the front of the delay queue, because the device is full.
func (t *injectTx) putBack(ps []delayedPacket) {
	t.blocked = true
	if !t.delayed.putBack(ps, t.dev.now().Add(retryAfter)) {
		t.count.drops[dropClose].Add(uint64(len(ps)))
	}
}

func fill(chain []hal.Frame, packet []byte) {
	for i := range chain {
		packet = packet[copy(chain[i].Data, packet):]
	}
}
