package devqueue

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// Headroom is the room before the data of an allocated frame, in bytes. The virtio-net
// header has its own room before that.
const Headroom = 64

// GSOMax is the length of the longest GSO packet: an Ethernet header and an IPv4 packet of
// maximal length.
const GSOMax = hal.EthernetHeaderLen + 65535

// How many buffers a queue lends: for packets up to the MTU, and for GSO packets. One
// burst is the most that is on loan, and a buffer for a GSO packet takes 72 KiB from its
// first use on.
const (
	PacketLoans = 256
	GSOLoans    = 64
)

// TxConfig describes the packets that a [TxQueue] takes.
type TxConfig struct {
	Driver    string // its name, for the text of a panic
	Header    int    // length of the virtio-net header before each packet; 0: none
	MaxPacket int    // length of the longest packet that is not a GSO packet
	GSOMax    int    // length of the longest GSO packet; 0: there are none
	Offloads  hal.Offload
}

// TxQueue is a transmit queue without its system calls. It implements [hal.Packer], and all of
// [hal.TxQueue] except Tx. A driver embeds it and adds Tx.
type TxQueue struct {
	QueueFD
	Counters
	parcels    // with the fields header and longest
	config     TxConfig
	small, big Pool // buffers for packets up to the MTU, and for GSO packets
}

// bigRef marks the numbers of buffers for GSO packets.
const bigRef = 1 << 32

// NewTxQueue returns a queue without a descriptor, which Open sets.
func NewTxQueue(c TxConfig) TxQueue {
	room := c.Header + Headroom
	return TxQueue{
		config:  c,
		small:   Pool{Size: room + c.MaxPacket, Limit: PacketLoans},
		big:     Pool{Size: room + GSOMax, Limit: GSOLoans},
		parcels: parcels{header: c.Header, longest: max(c.MaxPacket, c.GSOMax)},
	}
}

// Alloc implements [hal.TxQueue].
func (q *TxQueue) Alloc(fs []hal.Frame, size int) (int, error) {
	switch {
	case q.Closed():
		return 0, hal.ErrClosed
	case len(fs) < 1:
		return 0, hal.ErrShortBurst
	case size > q.longest:
		return 0, hal.ErrTooLong
	}
	p, tag := &q.small, uint64(0)
	if size > q.config.MaxPacket {
		p, tag = &q.big, bigRef
	}
	ref, buf, ok := p.Get()
	if !ok {
		return 0, nil
	}
	fs[0].Lend(buf[q.header:], Headroom, size, uint64(ref)|tag)
	return 1, nil
}

// Pack implements [hal.Packer].
func (q *TxQueue) Pack(fs []hal.Frame, p hal.Parcel) (int, error) {
	if q.Closed() {
		return 0, hal.ErrClosed
	}
	return q.pack(fs, p)
}

// Release implements [hal.TxQueue].
func (q *TxQueue) Release(fs []hal.Frame) {
	if !q.Closed() {
		q.Free(fs)
	}
}

// Flush implements [hal.TxQueue]. It does nothing, because Tx sends at once.
func (q *TxQueue) Flush() error {
	if q.Closed() {
		return hal.ErrClosed
	}
	return nil
}

// Free ends the loan of frames. Unlike Release it may be called while the queue is locked.
func (q *TxQueue) Free(fs []hal.Frame) {
	for i := range fs {
		if !q.releaseParcel(&fs[i]) {
			p, ref := q.pool(&fs[i])
			p.Put(ref)
		}
	}
}

// OnLoan returns how many buffers Alloc has lent that have not come back.
func (q *TxQueue) OnLoan() int { return q.small.OnLoan() + q.big.OnLoan() }

// pool returns the pool of a frame's buffer, and the buffer's number there.
func (q *TxQueue) pool(f *hal.Frame) (*Pool, int) {
	ref := f.Ref()
	if ref&bigRef != 0 {
		return &q.big, int(ref &^ bigRef)
	}
	return &q.small, int(ref)
}

// Check reports whether a packet can be sent, and if not, for which reason to drop it.
// maxPacket is the length of the longest packet that is not a GSO packet, at present.
func (q *TxQueue) Check(f *hal.Frame, maxPacket int) (why Drop, ok bool) {
	size := q.Len(f)
	switch {
	case f.More:
		return TxChained, false
	case size < hal.EthernetHeaderLen:
		return TxRunt, false
	case !q.config.Offloads.Carries(f.Meta), f.Meta.GSO > hal.GSOUDP:
		return TxOffload, false
	case f.Meta.GSO == hal.GSONone && size > maxPacket, size > q.longest:
		return TxTooLong, false
	}
	return 0, true
}

// Drop counts the first packet of fs as dropped and ends the loan of its frames. It
// returns how many they are.
func (q *TxQueue) Drop(fs []hal.Frame, why Drop) (frames int) {
	n := hal.ChainLen(fs)
	if n == 0 {
		n = len(fs) // a chain without an end: all of it
	}
	q.Free(fs[:n])
	q.CountDrop(why)
	return n
}

// Bytes returns the packet in the buffer of a frame, with the virtio-net header before it.
// For a frame of a parcel there is Pieces.
func (q *TxQueue) Bytes(f *hal.Frame) []byte {
	p, ref := q.pool(f)
	buf := p.Lent(ref)
	at := len(buf) - cap(f.Data) // the start of Data may have moved; its capacity still ends with buf
	if at < q.header || &buf[at] != &f.Data[0] {
		panic(q.config.Driver + ": Tx of a frame that is not from Alloc of this queue")
	}
	buf = buf[at-q.header : at+len(f.Data)]
	if q.header > 0 {
		offload.PutVirtio(buf[:q.header], f.Meta)
	}
	return buf
}
