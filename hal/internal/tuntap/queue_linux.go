package tuntap

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/iplink"
)

// Format describes the packets that are read from, and written to, a descriptor.
type Format struct {
	Driver, Name string // for errors
	Header       int    // length of the virtio-net header before each packet; 0: none
	MTU          int
	Offloads     hal.Offload // that Tx takes
	QueueLen     int         // of the kernel's queue towards us, in packets; 0: unknown

	// Ethernet is nil for a TAP. For a TUN, it supplies the headers that the packets lack.
	Ethernet *iplink.Ethernet
}

// Info returns the fields of a device's Info that follow from the format.
func (f *Format) Info() hal.Info {
	i := hal.Info{
		Driver: f.Driver, Name: f.Name, Mode: "plain", MTU: f.MTU,
		Loans: devqueue.PacketLoans, Headroom: devqueue.Headroom, MaxChain: 1,
	}
	if f.Header > 0 {
		i.Mode, i.Loans, i.GSOMax, i.TxOffloads = "vnet", devqueue.GSOLoans, devqueue.GSOMax, f.Offloads
	}
	return i
}

// maxFrame is the length of the longest frame that is not a GSO packet.
func (f *Format) maxFrame() int { return f.MTU + hal.EthernetHeaderLen }

// vlanTag is the length of a tag of IEEE 802.1Q.
const vlanTag = 4

// maxReceived is the length of the longest frame that Rx returns, with its virtio-net header. The MTU
// limits only what we send, because the kernel's may be larger.
func (f *Format) maxReceived() int {
	const ipv6Header = 40
	switch {
	case f.Header > 0:
		return f.Header + devqueue.GSOMax + ipv6Header + vlanTag
	case f.Ethernet != nil:
		return devqueue.GSOMax
	}
	return devqueue.GSOMax + vlanTag
}

// bufferSize is the first length of a receive buffer. Without GSO packets it follows the MTU, because a
// phone has no memory to spare.
func (f *Format) bufferSize() int {
	if f.Header > 0 {
		return f.maxReceived() + 1 // so that a packet that was cut is too long
	}
	return hal.EthernetHeaderLen + max(f.MTU, iplink.AnswerLen) + vlanTag
}

// ioError returns the error for a failed read or write. EBADFD, and EFAULT while the
// interface is being removed, mean that it was deleted.
func (f *Format) ioError(op string, err error) error {
	if err == unix.EBADFD || err == unix.EFAULT {
		return fmt.Errorf("%s: interface %s is gone (deleted by ip-link?): open the device again: %w", f.Driver, f.Name, unix.ENODEV)
	}
	return fmt.Errorf("%s: %s interface %s: %w", f.Driver, op, f.Name, err)
}

// A Queue is one descriptor for both directions.
type Queue struct {
	Rx RxQueue
	Tx TxQueue
}

// NewQueue returns the queues on a non-blocking descriptor, which they own from then on.
func NewQueue(fd int, f Format) *Queue {
	info, answers, unread := f.Info(), new(answers), newUnread(f.QueueLen)
	q := &Queue{
		Rx: RxQueue{format: &f, answers: answers, unread: unread, pool: devqueue.Pool{Size: f.bufferSize(), Limit: info.Loans}},
		Tx: TxQueue{format: &f, answers: answers, unread: unread, TxQueue: devqueue.NewTxQueue(devqueue.TxConfig{
			Driver: f.Driver, Header: f.Header, MaxPacket: f.maxFrame(), GSOMax: info.GSOMax, Offloads: f.Offloads,
		})},
	}
	if f.Header == 0 {
		q.Rx.longest = make([]byte, f.maxReceived()+1)
	}
	answers.notify = q.Rx.CallNotify
	q.Rx.Open(fd)
	q.Tx.Open(fd)
	return q
}

// Close closes the descriptor. The device must call it only once, and then call Wake.
func (q *Queue) Close() error {
	fd := q.Rx.Retire()
	q.Tx.Retire()
	if err := unix.Close(fd); err != nil {
		return q.Rx.format.ioError("close", err)
	}
	return nil
}

// Wake wakes the goroutines that wait for the queue. The caller must hold no lock.
func (q *Queue) Wake() {
	q.Rx.CallNotify()
	q.Tx.CallNotify()
}

// txNoMemory is the reason to drop a packet for which the kernel has no memory.
const txNoMemory = devqueue.DriverDrop

// Stats adds up the counters of a device's queues.
func Stats(queues ...*Queue) hal.Stats {
	var rx, tx []*devqueue.Counters
	for _, q := range queues {
		rx, tx = append(rx, &q.Rx.Counters), append(tx, &q.Tx.Counters)
	}
	return devqueue.SumStats(rx, tx, "tx-no-memory")
}
