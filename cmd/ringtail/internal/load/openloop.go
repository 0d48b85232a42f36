package load

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// In an open loop a socket has many outstanding datagrams, so each begins with a stamp of MinSize
// bytes, which is its number times stampFactor. With a plain number, a wrong bit could turn a
// response into the response to another request. A wrong stamp yields a number out of range.
const (
	stampFactor  = 0x9e3779b97f4a7c15
	stampInverse = 0xf1de83e19937733d // modulo 2⁶⁴
)

// A datagram is a request that has no response yet. The zero value is an empty slot.
type datagram struct {
	conn   *conn
	number uint64
	sent   time.Duration
	queued time.Duration // see conn.queued
}

// A datagramRing holds each datagram at the index that is its number modulo the length. It grows
// only until it has room for the datagrams that are sent within one responseTimeout.
type datagramRing []datagram

func (r datagramRing) slot(number uint64) *datagram {
	return &r[number%uint64(len(r))]
}

// add stores d, whose number must follow the previous number.
func (r *datagramRing) add(d datagram) {
	if len(*r) == 0 {
		*r = make(datagramRing, 1)
	}
	if old := r.slot(d.number); old.conn != nil && d.sent-old.sent < responseTimeout {
		r.grow()
	}
	*r.slot(d.number) = d
}

func (r *datagramRing) grow() {
	larger := make(datagramRing, 2*len(*r))
	for _, d := range *r {
		if d.conn != nil {
			*larger.slot(d.number) = d
		}
	}
	*r = larger
}

// newDatagram returns the next request, and records that c sends it now. The caller frees it.
func (g *generator) newDatagram(c *conn) api.SGA {
	number := uint64(g.result.Requests)
	g.inFlight.add(datagram{conn: c, number: number, sent: g.now, queued: c.queued})
	request := g.lib.Alloc(g.cfg.Size)
	data := request.Segs[0] // every datagram fits into one segment
	copy(data, g.payloads[number%payloadCount])
	binary.BigEndian.PutUint64(data, number*stampFactor)
	return request
}

// receiveDatagram checks a response of the right size that has arrived on c.
func (g *generator) receiveDatagram(c *conn, response api.SGA) error {
	g.received = response.Append(g.received[:0])
	number := binary.BigEndian.Uint64(g.received) * stampInverse
	payload := g.payloads[number%payloadCount]
	if number >= uint64(g.result.Requests) || !bytes.Equal(g.received[MinSize:], payload[MinSize:]) {
		return ErrWrongData
	}
	d := g.inFlight.slot(number)
	if d.conn != c || d.number != number || g.now-d.sent >= responseTimeout {
		g.result.Late++
		return nil
	}
	g.result.Responses++
	g.latencies.add(d.queued + g.now - d.sent)
	*d = datagram{}
	return nil
}
