package gateway

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// The limits of queries that wait for their answer. Further ones are dropped, and their guests ask again.
const (
	maxQueries        = 1024
	maxQueriesOfGuest = 128
)

// queries counts the queries that wait. Its methods are safe for concurrent use.
type queries struct {
	mu      sync.Mutex
	all     int
	ofGuest map[netip.Addr]int
}

// begin reports whether a guest may have another query. If so, end must follow.
func (q *queries) begin(guest netip.Addr) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.all >= maxQueries || q.ofGuest[guest] >= maxQueriesOfGuest {
		return false
	}
	q.all++
	q.ofGuest[guest]++
	return true
}

func (q *queries) end(guest netip.Addr) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.all--
	if q.ofGuest[guest]--; q.ofGuest[guest] == 0 {
		delete(q.ofGuest, guest)
	}
}

// dnsByUDP opens the name server's port of UDP.
func (s *server) dnsByUDP() (service, error) {
	pc, err := s.host.Net().ListenPacket("udp", ":53")
	if err != nil {
		return service{}, err
	}
	c, b := pc.(*api.PacketConn), new(buffer)
	return service{c, func(ctx context.Context, running *sync.WaitGroup) error {
		n, from, to, err := c.ReadFromTo(b[:])
		if guest := from.Addr().Unmap(); err == nil && s.queries.begin(guest) {
			query := slices.Clone(b[:n])
			running.Go(func() {
				defer s.queries.end(guest)
				if reply := s.replyTo(ctx, guest, query, true); reply != nil {
					c.WriteToFrom(reply, from, to) // if it fails, the guest asks again
				}
			})
		}
		return err
	}}, nil
}

// dnsByTCP opens the name server's port of TCP.
func (s *server) dnsByTCP() (service, error) {
	ln, err := s.host.Net().Listen("tcp", ":53")
	if err != nil {
		return service{}, err
	}
	return service{ln, func(ctx context.Context, running *sync.WaitGroup) error {
		c, err := ln.Accept()
		if err == nil {
			running.Go(func() {
				defer c.Close()
				defer context.AfterFunc(ctx, func() { c.Close() })()
				for s.answerByTCP(ctx, c) {
				}
			})
		}
		return err
	}}, nil
}

// maxQuery is the longest query by TCP, in bytes. A name has 255, and a client may add padding.
const maxQuery = 4096

// answerByTCP answers the next query of a connection (RFC 7766), and reports whether that has succeeded.
func (s *server) answerByTCP(ctx context.Context, c net.Conn) bool {
	c.SetDeadline(time.Now().Add(2 * s.Timeout)) // for the query, the lookup and the reply
	var size uint16
	if binary.Read(c, binary.BigEndian, &size) != nil || size > maxQuery {
		return false
	}
	query, guest := make([]byte, size), c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	if _, err := io.ReadFull(c, query); err != nil || !s.queries.begin(guest) {
		return false
	}
	reply := s.replyTo(ctx, guest, query, false)
	s.queries.end(guest)
	if reply == nil {
		return false
	}
	_, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
	return err == nil
}
