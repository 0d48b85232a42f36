package stack

import (
	"bytes"
	"io"
	"sync"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/waiter"
)

const (
	// datagramOverhead is how many bytes a queued datagram is charged in addition to its payload,
	// like the truesize of a packet on Linux. Without it, tiny datagrams could fill the heap.
	datagramOverhead = 256

	// The queues of one core are charged at most 1/datagramMemoryShare of Limits.Memory together.
	// Above that, each queue holds only minDatagramQueue bytes, like Linux's udp_rmem_min.
	datagramMemoryShare = 4
	minDatagramQueue    = 4 << 10
)

// A datagramQueue holds the received datagrams for which no read was waiting. A socket has a queue
// only while the queue is not empty, so idle sockets hold no memory.
//
// It is the socket's only queue. gVisor's endpoint receives broadcasts, multicasts and reassembled
// datagrams, but it limits only their payload and keeps a packet buffer for each. The socket
// therefore takes each datagram from the endpoint as soon as it arrives.
type datagramQueue struct {
	payloads  bytes.Buffer
	datagrams []queuedDatagram // datagrams[:first] have been read
	first     int
}

// A queuedDatagram describes the next size bytes of datagramQueue.payloads.
type queuedDatagram struct {
	arrival
	size int
}

// An arrival holds the addresses of a received datagram.
type arrival struct {
	from, to tcpip.Address
	nic      tcpip.NICID
	fromPort uint16
}

var datagramQueues = sync.Pool{New: func() any { return new(datagramQueue) }}

// front returns the oldest datagram.
func (q *datagramQueue) front() *queuedDatagram { return &q.datagrams[q.first] }

// charged returns how many bytes count against the socket's buffer. A nil queue is empty.
func (q *datagramQueue) charged() int {
	if q == nil {
		return 0
	}
	return q.payloads.Len() + (len(q.datagrams)-q.first)*datagramOverhead
}

// lockQueues guards the queues of all sockets against foreign goroutines, which can deliver
// datagrams outside a turn. On other hosts it does nothing.
func (p *datagramPaths) lockQueues() {
	if p.foreign {
		p.queuesMu.Lock()
	}
}

func (p *datagramPaths) unlockQueues() {
	if p.foreign {
		p.queuesMu.Unlock()
	}
}

// reserve returns the writer for the payload of the next datagram, or nil if the socket's buffer is
// full. As on Linux, the last datagram may exceed the limit. The caller then calls commit.
func (d *datagram) reserve() *bytes.Buffer {
	p := &d.s.e.datagrams
	limit := int(d.ep.SocketOptions().GetReceiveBufferSize())
	if p.queued >= p.maxQueued {
		limit = minDatagramQueue
	}
	if d.queue.charged() >= limit {
		return nil
	}
	if d.queue == nil {
		d.queue = datagramQueues.Get().(*datagramQueue)
		if d.queue.payloads.Cap()/4 > limit+header.UDPMaximumPacketSize {
			d.queue = new(datagramQueue) // the pooled queue has grown for a much larger buffer
		}
	}
	return &d.queue.payloads
}

// commit appends the datagram whose size bytes of payload were written after reserve.
func (d *datagram) commit(a arrival, size int) {
	q := d.queue
	if q.first > len(q.datagrams)/2 { // moving them only now keeps the cost linear
		q.datagrams = append(q.datagrams[:0], q.datagrams[q.first:]...)
		q.first = 0
	}
	q.datagrams = append(q.datagrams, queuedDatagram{a, size})
	d.s.e.datagrams.queued += size + datagramOverhead
}

// enqueue queues a datagram of the fast path, which is off on a host with foreign goroutines.
func (d *datagram) enqueue(a arrival, payload []byte) {
	w := d.reserve()
	if w == nil {
		d.countOverflow()
		return
	}
	w.Write(payload)
	d.commit(a, len(payload))
}

// countOverflow counts a datagram that found the buffer full, in the counter that gVisor would use.
func (d *datagram) countOverflow() {
	if p := &d.s.e.datagrams; d.isUDP() {
		p.stats.ReceiveBufferErrors.Increment()
	} else {
		p.socketDrops.Increment()
	}
}

// drainEndpoint moves the datagrams of gVisor's endpoint into the queue. It may be called under
// gVisor's locks.
func (d *datagram) drainEndpoint() {
	p := &d.s.e.datagrams
	p.lockQueues()
	defer p.unlockQueues()
	var pending tcpip.Error
	for more := true; more; {
		w := io.Discard
		room := d.reserve()
		if room != nil {
			w = room
		}
		res, err := d.ep.Read(w, tcpip.ReadOptions{NeedRemoteAddr: true})
		switch err.(type) {
		case nil:
			if room != nil {
				d.commit(arrivalOf(&res), res.Count)
			} else {
				d.countOverflow()
			}
		case *tcpip.ErrWouldBlock:
			more = false
		case *tcpip.ErrClosedForReceive:
			d.readClosed = true
			more = false
		default:
			pending = err
		}
	}
	d.recycleQueue()
	if pending != nil { // Read has consumed it, but it is for the program's next read or write
		d.ep.SocketOptions().SetLastError(pending)
		d.mayHaveError.Store(true)
	}
}

// arrivalOf returns the addresses of a datagram that was read from gVisor's endpoint.
func arrivalOf(res *tcpip.ReadResult) arrival {
	a := arrival{from: res.RemoteAddr.Addr, nic: res.RemoteAddr.NIC, fromPort: res.RemoteAddr.Port}
	if m := &res.ControlMessages; m.HasIPv6PacketInfo {
		a.to = m.IPv6PacketInfo.Addr
	} else {
		a.to = m.PacketInfo.LocalAddr
	}
	return a
}

// dequeue moves the oldest queued datagram into a read. If there is none, it reports whether the
// socket is shut down for reading.
func (d *datagram) dequeue(op *api.Op) (ok, eof bool) {
	p := &d.s.e.datagrams
	p.lockQueues()
	defer p.unlockQueues()
	q := d.queue
	if q == nil {
		return false, d.readClosed
	}
	next := q.front()
	d.fill(op, &next.arrival, q.payloads.Next(next.size))
	p.queued -= next.size + datagramOverhead
	q.first++
	d.recycleQueue()
	return true, false
}

// peek returns the size of the oldest queued datagram, and reports whether a read would return a
// datagram or EOF.
func (d *datagram) peek() (size int, readable bool) {
	p := &d.s.e.datagrams
	p.lockQueues()
	defer p.unlockQueues()
	if d.queue == nil {
		return 0, d.readClosed
	}
	return d.queue.front().size, true
}

// recycleQueue returns the queue to the pool if it is empty.
func (d *datagram) recycleQueue() {
	q := d.queue
	if q == nil || q.first < len(q.datagrams) {
		return
	}
	q.datagrams, q.first = q.datagrams[:0], 0
	q.payloads.Reset()
	datagramQueues.Put(q)
	d.queue = nil
}

// discardQueue drops the queued datagrams.
func (d *datagram) discardQueue() {
	p := &d.s.e.datagrams
	p.lockQueues()
	defer p.unlockQueues()
	p.queued -= d.queue.charged()
	d.queue = nil
}

// hasError reports whether the endpoint has an error from an ICMP message. Asking the endpoint
// takes two locks, so it is asked only after it has notified the socket.
func (d *datagram) hasError() bool {
	if !d.mayHaveError.Load() {
		return false
	}
	d.mayHaveError.Store(false) // first, so that no notification of a foreign goroutine is lost
	if d.ep.Readiness(waiter.EventErr)&waiter.EventErr == 0 {
		return false
	}
	d.mayHaveError.Store(true)
	return true
}

// takeError returns and clears the error that the next read reports, if there is one. Errors come
// before datagrams, as on Linux.
func (d *datagram) takeError() error {
	if len(d.echoErrors) > 0 {
		return <-d.echoErrors
	}
	if d.hasError() {
		return gv.Errno(d.ep.LastError())
	}
	return nil
}
