// Package rsocket is the wire protocol of rdma-core's rsockets: a stream of bytes over RDMA writes. It is for package
// rdma, and has no device, lock or clock.
//
//	s := rsocket.New(in, out, post)
//	err := s.Greet(peersHello) // and s.Hello() goes to the peer
//	n := s.Write(p)
//	s.Flush()                  // calls post; each completion is a call of s.Completed or s.Received
//
// Each side offers places: parts of a ring that the other side may write. The first is in its hello, and it writes the
// later ones into a table of the other side. It also grants credits, which count messages of data. A message is an RDMA
// write with 32 bits of immediate data.
//
// Note: the peer can write the ring and the table at any time. So an entry is copied before it is checked, and no
// length or position is kept in that memory.
package rsocket

import (
	"encoding/binary"
	"fmt"
	"syscall"
)

// A message has 3 bits of kind and 29 of value.
const (
	kindData    = 0 << 29 // the value counts the bytes that were written into the current place
	kindCredit  = 4 << 29 // the value is the limit of messages of data, modulo 65536; it may write an entry, too
	kindControl = 7 << 29
	valueMask   = 1<<29 - 1

	messageClose     = kindControl
	messageKeepAlive = kindControl | 1
	messageShutdown  = kindControl | 2
)

// HelloSize is the length in bytes of the private data of a connect and of an accept.
const HelloSize = 40

const (
	version   = 1
	bigEndian = 1 << 0 // a flag of a hello: the byte order of its sender's table
	entrySize = 16     // bytes of a place
	entries   = 2      // of our table
)

// A Place is memory as a device names it.
type Place struct {
	Addr     uint64
	Key, Len uint32
}

func (p Place) put(b []byte, o binary.ByteOrder) {
	o.PutUint64(b, p.Addr)
	o.PutUint32(b[8:], p.Key)
	o.PutUint32(b[12:], p.Len)
}

func placeOf(b []byte, o binary.ByteOrder) Place {
	return Place{o.Uint64(b), o.Uint32(b[8:]), o.Uint32(b[12:])}
}

// holds reports whether p has Len items of size bytes, at least one, below the end of the address space.
func (p Place) holds(size uint64) bool { return p.Addr+uint64(p.Len)*size > p.Addr }

// A hello is the parameters of one side of a connection.
type hello struct {
	order   binary.ByteOrder
	credits uint16
	table   Place // Len counts entries
	first   Place
}

func (h hello) marshal() []byte {
	b := make([]byte, HelloSize)
	b[0] = version
	if h.order.Uint16([]byte{0, 1}) == 1 {
		b[1] = bigEndian
	}
	binary.BigEndian.PutUint16(b[2:], h.credits)
	h.table.put(b[8:], binary.BigEndian)
	h.first.put(b[24:], binary.BigEndian)
	return b
}

func parseHello(b []byte) (hello, error) {
	if len(b) < HelloSize || b[0] != version {
		return hello{}, violation("no hello of version 1")
	}
	h := hello{binary.LittleEndian, binary.BigEndian.Uint16(b[2:]), placeOf(b[8:], binary.BigEndian), placeOf(b[24:], binary.BigEndian)}
	if b[1]&bigEndian != 0 {
		h.order = binary.BigEndian
	}
	if h.credits == 0 || h.table.Len < 2 || !h.table.holds(entrySize) || !h.first.holds(1) {
		return hello{}, violation("a hello without credits, a table or a place")
	}
	return h, nil
}

// CheckHello returns the error that [Stream.Greet] would, so that a bad request costs no memory.
func CheckHello(b []byte) error {
	_, err := parseHello(b)
	return err
}

func violation(what string) error {
	return fmt.Errorf("the peer does not follow the protocol of rsockets, it has sent %s: %w", what, syscall.EPROTO)
}
