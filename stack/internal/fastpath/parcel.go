package fastpath

import (
	"sync"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A parcel is a packet whose payload lies in the chunks of a flow. It implements [hal.Parcel].
type parcel struct {
	memory [hal.EthernetHeaderLen + header.IPv6MinimumSize + header.TCPMinimumSize + stampsLen]byte
	head   []byte // of memory
	size   int    // of the packet
	pieces [][]byte
	chunks []*chunk
}

var parcels = sync.Pool{New: func() any { return new(parcel) }}

// newParcel returns a packet of headers, which are to be written, and n bytes of a queue.
func newParcel(headers int, q *sendQueue, from, n int) *parcel {
	p := parcels.Get().(*parcel)
	p.head, p.size = p.memory[:headers], headers+n
	for c, b := range q.pieces(from, n) {
		c.refs.Add(1)
		p.chunks, p.pieces = append(p.chunks, c), append(p.pieces, b)
	}
	return p
}

func (p *parcel) Len() int { return p.size }

func (p *parcel) Pieces(buf [][]byte) [][]byte { return append(append(buf, p.head), p.pieces...) }

func (p *parcel) Release() {
	for _, c := range p.chunks {
		c.release()
	}
	clear(p.chunks)
	clear(p.pieces)
	p.chunks, p.pieces = p.chunks[:0], p.pieces[:0]
	parcels.Put(p)
}
