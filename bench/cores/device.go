package main

import (
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

const (
	mtu        = 1500
	bufferSize = 1600
	loans      = 512  // received frames of a queue; it has as many buffers again for sending
	ringSize   = 4096 // packets that wait in a queue
)

// A device models a busy-polled NIC with RSS and checksum offloads, and the network behind it. Its
// queues write no shared memory, unless the host sends a packet whose reply belongs to another
// queue.
type device struct {
	queues []*queue
	faults atomic.Int64 // see busyHost.check
}

// A queue is both a receive queue and a transmit queue. Unlike a driver's queues, the two share
// their buffers, which is safe because a core uses both under one lock.
type queue struct {
	clients
	memory [][bufferSize]byte
	free   []uint64     // indices of memory
	done   atomic.Int64 // operations of the clients
	_      [128]byte    // keeps the next queue off these cache lines
}

func newDevice(queues int, t traffic) *device {
	d := new(device)
	network := make(network, queues)
	for i := range network {
		network[i] = make(chan packet, ringSize)
	}
	for i := range queues {
		q := &queue{memory: make([][bufferSize]byte, 2*loans)}
		q.init(t, network, i, &d.faults)
		for k := range q.memory {
			q.free = append(q.free, uint64(k))
		}
		d.queues = append(d.queues, q)
	}
	return d
}

// done returns the number of operations that all clients have completed.
func (d *device) done() (n int64) {
	for _, q := range d.queues {
		n += q.done.Load()
	}
	return n
}

func (d *device) Info() hal.Info {
	return hal.Info{Driver: "clients", MAC: hostMAC, MTU: mtu, Queues: len(d.queues), Link: hal.LinkUp,
		TxOffloads: hal.Csum, RxOffloads: hal.Csum, Loans: loans, MaxChain: 1}
}

func (d *device) Queue(i int) (hal.RxQueue, hal.TxQueue, error) { return d.queues[i], d.queues[i], nil }
func (d *device) Close() error                                  { return nil }

// QueueOf implements [hal.Spreader].
func (d *device) QueueOf(src, dst netip.AddrPort) int {
	return queueOf(src.Port(), dst.Port(), len(d.queues))
}

// queueOf is the hash of RSS.
func queueOf(from, to uint16, queues int) int {
	hash := (uint32(from)<<16 | uint32(to)) * 0x9e3779b1
	return int(uint64(hash) * uint64(queues) >> 32)
}

// Look implements [hal.Looker].
func (q *queue) Look() (ready bool, again time.Duration) { return len(q.ring) > 0, 0 }

// Moderation implements [hal.Moderated].
func (q *queue) Moderation() time.Duration { return -1 }

func (q *queue) Rx(fs []hal.Frame) (int, error) {
	n := min(len(fs), len(q.ring), len(q.free))
	for i := range n {
		p := <-q.ring
		q.lend(&fs[i], p.frameSize())
		p.encode(fs[i].Data)
		fs[i].Meta.CsumValid = true
		if p.completes {
			q.done.Add(1)
		}
	}
	return n, nil
}

func (q *queue) Alloc(fs []hal.Frame, size int) (int, error) {
	if len(q.free) == 0 {
		return 0, nil
	}
	q.lend(&fs[0], size)
	return 1, nil
}

func (q *queue) Tx(fs []hal.Frame) (int, error) {
	for i := range fs {
		if p, ok := decode(fs[i].Data); ok {
			q.respond(p)
		}
	}
	q.Release(fs)
	return len(fs), nil
}

func (q *queue) Flush() error { return nil }

func (q *queue) Release(fs []hal.Frame) {
	for i := range fs {
		q.free = append(q.free, fs[i].Ref())
	}
}

func (q *queue) lend(f *hal.Frame, size int) {
	k := q.free[len(q.free)-1]
	q.free = q.free[:len(q.free)-1]
	f.Lend(q.memory[k][:], 0, size, k)
}
