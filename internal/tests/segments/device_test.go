package segments

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A device replaces the only pair of queues of another device.
type device struct {
	hal.Device
	rx hal.RxQueue
	tx hal.TxQueue
}

func wrapDevice(inner hal.Device) *device {
	rx, tx, err := inner.Queue(0)
	check(err)
	return &device{inner, rx, tx}
}

func (d *device) Queue(int) (hal.RxQueue, hal.TxQueue, error) { return d.rx, d.tx, nil }

// A clampingRx lowers the MSS option of each SYN, as a router may.
type clampingRx struct {
	hal.RxQueue
	maxMSS uint16
}

func (q clampingRx) Unwrap() hal.RxQueue { return q.RxQueue }

func (q clampingRx) Rx(fs []hal.Frame) (int, error) {
	n, err := q.RxQueue.Rx(fs)
	for rest := fs[:n]; len(rest) > 0; rest = rest[hal.ChainLen(rest):] {
		q.clamp(&rest[0])
	}
	return n, err
}

func (q clampingRx) clamp(f *hal.Frame) {
	h, err := offload.Parse(f.Data)
	if err != nil || h.Proto != iphdr.TCP || h.Payload-h.L4 <= header.TCPMinimumSize {
		return
	}
	segment := header.TCP(f.Data[h.L4:h.Payload])
	option := segment.Options()
	if !segment.Flags().Contains(header.TCPFlagSyn) || option[0] != header.TCPOptionMSS {
		return
	}
	old := binary.BigEndian.Uint16(option[2:])
	mss := min(old, q.maxMSS)
	binary.BigEndian.PutUint16(option[2:], mss)
	if !f.Meta.NeedsCsum { // RFC 1624
		segment.SetChecksum(^checksum.Combine(^segment.Checksum(), checksum.Combine(^old, mss)))
	}
}

// A burstyRx decides how the packets of a queue fall into bursts.
type burstyRx struct {
	hal.RxQueue

	mu      sync.Mutex
	random  *rand.Rand // ends bursts early, unless it is nil
	isHeld  bool
	buffer  [512]hal.Frame
	arrived []hal.Frame // taken from the queue, and not yet returned by Rx
	err     error       // of the queue
	notify  func()
}

func (q *burstyRx) Rx(fs []hal.Frame) (n int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.fill() {
		chain := q.arrived[:hal.ChainLen(q.arrived)]
		if len(chain) > len(fs)-n {
			break
		}
		n += copy(fs[n:], chain)
		q.arrived = q.arrived[len(chain):]
		if q.random != nil && q.random.IntN(6) == 0 {
			break
		}
	}
	if n == 0 {
		return 0, q.err
	}
	return n, nil
}

func (q *burstyRx) Release(fs []hal.Frame) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.RxQueue.Release(fs)
}

// fill reports whether Rx may return a packet. q.mu is held.
func (q *burstyRx) fill() bool {
	if len(q.arrived) == 0 && !q.isHeld {
		var n int
		n, q.err = q.RxQueue.Rx(q.buffer[:])
		q.arrived = q.buffer[:n]
	}
	return len(q.arrived) > 0
}

// gather makes one burst of the packets that arrive during f.
func (q *burstyRx) gather(f func()) {
	q.mu.Lock()
	q.isHeld = true
	q.mu.Unlock()
	f()
	q.mu.Lock()
	q.isHeld = false
	notify := q.notify
	q.mu.Unlock()
	if notify != nil {
		notify()
	}
}

// A notifyingRx wakes its host, as a queue of package loopback does.
type notifyingRx struct{ *burstyRx }

func (q notifyingRx) Notify(f func()) {
	q.mu.Lock()
	q.notify = f
	q.mu.Unlock()
	notifier, _ := hal.As[hal.Notifier](q.RxQueue)
	notifier.Notify(f)
}

// A polledRx has to be polled, like a queue of a DPDK port. Its host then reads ahead, defers ACKs,
// and has a shorter path for a lone frame. It works only in real time.
type polledRx struct{ *burstyRx }

func (q polledRx) Look() (ready bool, again time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.fill() || q.err != nil, 200 * time.Microsecond
}
