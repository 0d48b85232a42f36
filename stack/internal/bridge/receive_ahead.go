package bridge

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/fifo"
	"github.com/ringtail-net/ringtail/internal/base/prefetch"
)

// A program should respond to one burst before the next is processed, while its connections are in the CPU's cache. But
// frames that wait in the device meanwhile would leave less room in its ring. So they wait in the bridge, on loan.

// maxAhead limits the frames that wait in the bridge.
const maxAhead = 512

// readAhead holds frames that the only receive queue has lent, and that are not processed yet.
type readAhead struct {
	frames fifo.Queue[hal.Frame]
	limit  int   // 0 if the bridge never reads ahead
	err    error // of the queue, which follows the frames
}

// init allows reading ahead on a polled queue, whose doorbells are cheap.
func (a *readAhead) init(info hal.Info, queues []rxQueue) {
	if len(queues) != 1 || queues[0].unpacker != nil {
		return
	}
	if _, isPolled := hal.As[hal.Looker](queues[0].RxQueue); isPolled {
		a.limit = min(info.Loans, maxAhead)
	}
}

// fill takes frames from q, and reports whether that has emptied q. burst is scratch space.
func (a *readAhead) fill(q hal.RxQueue, burst []hal.Frame) (emptied bool) {
	for a.err == nil && a.frames.Len()+len(burst) <= a.limit {
		var n int
		n, a.err = q.Rx(burst)
		if n == 0 {
			return a.err == nil
		}
		a.frames.PushAll(burst[:n])
	}
	return false
}

func (a *readAhead) isEmpty() bool { return a.frames.Len() == 0 && a.err == nil }

// rx is like hal.RxQueue.Rx.
func (a *readAhead) rx(fs []hal.Frame) (int, error) {
	n := copy(fs, a.frames.Items())
	if n == 0 {
		return 0, a.err
	}
	for fs[n-1].More { // fs has room for at least one whole chain
		n--
	}
	a.frames.Drop(n)
	for i := range fs[:n] {
		prefetch.Bytes(fs[i].Data, 128)
	}
	return n, nil
}

// discard returns the waiting frames to q, ends the reading ahead, and returns their number.
func (a *readAhead) discard(q hal.RxQueue) int {
	frames := a.frames.Items()
	if len(frames) > 0 {
		q.Release(frames)
	}
	*a = readAhead{}
	return len(frames)
}
