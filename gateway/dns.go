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
	maxQueries        = 4096
	maxQueriesOfGuest = 1024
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

// beginQuery is queries.begin, and logs a query that is dropped.
func (s *server) beginQuery(guest netip.Addr) bool {
	admitted := s.queries.begin(guest)
	if !admitted {
		s.queriesFull.warn("gateway: DNS queries were dropped at the limit of pending queries: "+
			"no setting raises this limit; in Go, a shorter Gateway.Timeout ends slow queries sooner", "guest", guest)
	}
	return admitted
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
		if guest := from.Addr().Unmap(); err == nil && s.beginQuery(guest) {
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
			running.Go(func() { s.answerByTCP(ctx, c) })
		}
		return err
	}}, nil
}

// maxQuery is the longest query by TCP, in bytes. A name has 255, and a client may add padding.
const maxQuery = 4096

// answerByTCP answers the queries of a connection, and closes it. A slow query does not delay the next ones (RFC 7766,
// section 6.2.1.1).
func (s *server) answerByTCP(ctx context.Context, c net.Conn) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	var answering sync.WaitGroup
	defer answering.Wait()
	for guest := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap(); ; {
		c.SetReadDeadline(time.Now().Add(2 * s.Timeout))
		var size uint16
		if binary.Read(c, binary.BigEndian, &size) != nil || size > maxQuery {
			return
		}
		query := make([]byte, size)
		if _, err := io.ReadFull(c, query); err != nil || !s.beginQuery(guest) {
			return
		}
		c.SetWriteDeadline(time.Now().Add(2 * s.Timeout)) // for the lookup and the reply
		answering.Go(func() {
			defer s.queries.end(guest)
			if reply := s.replyTo(ctx, guest, query, false); reply == nil {
				c.Close()
			} else if _, err := c.Write(withLength(reply)); err != nil {
				c.Close()
			}
		})
	}
}
