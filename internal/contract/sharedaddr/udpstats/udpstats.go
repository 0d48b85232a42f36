// Package udpstats keeps the statistics of the UDP servers that a host leaves to the kernel while it
// shares the kernel's addresses. The kernel counts only the drops of a socket, so the code that reads
// and writes the socket counts its datagrams.
//
//	s := table.Add(fd, udpstats.Entry{Network: "udp", Local: at})
//	s.CountRead(1) // for each datagram
//	s.Remove()     // before fd is closed
package udpstats

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/internal/base/throttle"
)

// A Table holds the sockets of one host. The zero value is empty. It is safe for concurrent use.
type Table struct {
	// Log receives the warnings about full buffers, unless it is nil. Set it before the first Add.
	// It is called under locks, so it needs a queue (package logqueue).
	Log       *slog.Logger
	overflows throttle.Counter

	mu      sync.Mutex // also keeps the descriptors open, because Remove waits for it
	sockets map[*Socket]struct{}
	numbers uint64
	removed Counts
}

// An Entry describes a socket.
type Entry struct {
	Number    uint64 // set by the table
	Core      int    // the index of the core whose LibOS has created the socket
	Network   string
	Local     netip.AddrPort
	RecvQueue int // the size of the first queued datagram; set by the table
}

// Counts are numbers of datagrams. As on a host, In includes BufferFull.
type Counts struct{ In, Out, BufferFull uint64 }

// A Socket is a socket in a table. It is safe for concurrent use.
type Socket struct {
	Written atomic.Uint64 // datagrams

	// Unlisted keeps the socket out of [Table.Servers] and of the number of open sockets, while the host lists it.
	Unlisted atomic.Bool

	read    atomic.Uint64 // datagrams
	dropped atomic.Uint64 // the drops that checkDrops has seen

	table *Table
	fd    int
	entry Entry
}

// firstNumber keeps the numbers of these sockets apart from those of the host's sockets.
const firstNumber = 1 << 32

// Add adds the socket with the descriptor fd, which stays the caller's.
func (t *Table) Add(fd int, e Entry) *Socket {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sockets == nil {
		t.sockets = map[*Socket]struct{}{}
	}
	e.Number = firstNumber + t.numbers
	t.numbers++
	s := &Socket{table: t, fd: fd, entry: e}
	t.sockets[s] = struct{}{}
	return s
}

// Remove removes the socket, and keeps its counts. Call it once, before the descriptor is closed.
func (s *Socket) Remove() {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.sockets, s)
	t.removed.add(s)
}

func (c *Counts) add(s *Socket) {
	dropped := s.checkDrops()
	c.In += s.read.Load() + dropped
	c.Out += s.Written.Load()
	c.BufferFull += dropped
}

// Counts returns the counts of all sockets that the table has ever held, and the number of open sockets.
// It makes one system call for each open socket.
func (t *Table) Counts() (total Counts, open int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	total = t.removed
	for s := range t.sockets {
		total.add(s)
		if !s.Unlisted.Load() {
			open++
		}
	}
	return total, open
}

// Servers lists the open sockets that have no peer, the oldest first. It makes two system calls for each.
func (t *Table) Servers() []Entry {
	servers := t.unsortedServers()
	slices.SortFunc(servers, func(a, b Entry) int { return cmp.Compare(a.Number, b.Number) })
	return servers
}

func (t *Table) unsortedServers() (servers []Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.sockets {
		if s.Unlisted.Load() || hasPeer(s.fd) {
			continue
		}
		e := s.entry
		e.RecvQueue = firstSize(s.fd)
		servers = append(servers, e)
	}
	return servers
}
