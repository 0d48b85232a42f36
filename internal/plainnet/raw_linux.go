package plainnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// This file serves the system calls that a program makes through a syscall.RawConn. Such a read must not block, and
// the net API has only reads that do. So the wait for a readable socket reads ahead, and the system call takes those bytes.

// A readAhead holds what a socket has received and the program has not read yet.
type readAhead struct {
	full atomic.Bool // next is valid; ordinary reads check it without the lock
	mu   sync.Mutex
	next datagram

	filling sync.Mutex // held while a goroutine waits for data; it guards buffer
	buffer  []byte

	// deadline is the socket's read deadline as a time.Duration since unixEpoch, or 0 if there is
	// none. The host's socket cannot enforce it for data that has already been read from there.
	deadline atomic.Int64
}

var unixEpoch = time.Unix(0, 0)

// setDeadline records the socket's read deadline. The zero time means no deadline.
func (r *readAhead) setDeadline(t time.Time) {
	if t.IsZero() {
		r.deadline.Store(0)
		return
	}
	r.deadline.Store(int64(max(t.Sub(unixEpoch), 1)))
}

// isOverdue reports whether r holds data that a read may not return, because the read deadline has
// passed. It calls now only if r holds data.
func (r *readAhead) isOverdue(now func() time.Time) bool {
	if !r.full.Load() {
		return false
	}
	deadline := time.Duration(r.deadline.Load())
	return deadline != 0 && now().Sub(unixEpoch) >= deadline
}

// take removes the datagram that was read ahead, or at most size bytes of a stream. With peek they stay.
func (r *readAhead) take(size int, stream, peek bool) (d datagram, ok bool) {
	if !r.full.Load() {
		return d, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	d, ok = r.next, r.full.Load()
	var rest []byte
	if stream && size < len(d.data) {
		d.data, rest = d.data[:size], d.data[size:]
	}
	if !peek {
		r.next.data = rest
		r.full.Store(len(rest) > 0)
	}
	return d, ok
}

// WaitReadable waits until RawReceive has a result, and reports whether it had none before.
func (s *socket) WaitReadable() (waited bool, err error) {
	defer s.h.Enter()()
	return s.readAhead()
}

func (s *socket) readAhead() (waited bool, err error) {
	r := &s.ahead
	r.filling.Lock()
	defer r.filling.Unlock()
	if r.full.Load() {
		return false, nil
	}
	if s.stream == nil && s.packets == nil {
		return false, syscall.ENOTCONN
	}
	if r.buffer == nil {
		r.buffer = make([]byte, maxDatagram)
	}
	m := [1]api.Message{{Buffers: [][]byte{r.buffer}}}
	if s.stream != nil {
		m[0].N, err = s.stream.Read(r.buffer)
	} else {
		_, err = s.packets.ReadBatch(m[:])
	}
	if err != nil && err != io.EOF {
		return true, bare(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = datagram{slices.Clone(r.buffer[:m[0].N]), m[0].Addr, m[0].Local, err}
	r.full.Store(true)
	return true, nil
}

// RawReceive returns at most size bytes of a stream, or a whole datagram with its control messages and its sender. It fails
// with EAGAIN instead of waiting. At the end of a stream it returns no bytes.
func (s *socket) RawReceive(size int, peek bool) (data, oob []byte, from syscall.Sockaddr, err error) {
	defer s.h.Enter()()
	d, ok := s.ahead.take(size, s.stream != nil, peek)
	if !ok && s.peerHasClosed() { // pools check their idle connections by a single read
		if _, err := s.readAhead(); err != nil {
			return nil, nil, nil, rawError(err)
		}
		d, ok = s.ahead.take(size, true, peek)
	}
	switch {
	case !ok:
		return nil, nil, nil, syscall.EAGAIN
	case s.stream != nil:
		return d.data, nil, nil, nil
	case s.family == syscall.AF_INET:
		from = &syscall.SockaddrInet4{Addr: d.from.Addr().As4(), Port: int(d.from.Port())}
	default:
		from = &syscall.SockaddrInet6{Addr: d.from.Addr().As16(), Port: int(d.from.Port()), ZoneId: s.h.zoneIndex(d.from.Addr().Zone())}
	}
	return d.data, s.packetInfo(d.to), from, nil
}

// peerHasClosed reports whether s is a stream on which a read cannot block any more.
func (s *socket) peerHasClosed() bool {
	if s.stream == nil {
		return false
	}
	o, _ := s.stream.Option(api.TCPInfo{})
	info, _ := o.(api.TCPInfo)
	return slices.Contains([]string{"CLOSE-WAIT", "LAST-ACK", "CLOSING", "TIME-WAIT", "CLOSED"}, info.State)
}

// RawSend writes to a stream, or sends a datagram. It waits for room, until the write deadline.
func (s *socket) RawSend(data, oob []byte, to syscall.Sockaddr) (n int, err error) {
	var peer netip.AddrPort
	switch to := to.(type) {
	case *syscall.SockaddrInet4:
		peer = netip.AddrPortFrom(netip.AddrFrom4(to.Addr), uint16(to.Port))
	case *syscall.SockaddrInet6:
		peer = netip.AddrPortFrom(netip.AddrFrom16(to.Addr).Unmap().WithZone(s.h.zoneName(to.ZoneId)), uint16(to.Port))
	}
	switch {
	case s.stream != nil:
		n, err = s.Write(data)
	case s.packets != nil:
		n, err = s.Send(data, oob, peer)
	default:
		err = syscall.ENOTCONN
	}
	if n > 0 {
		return n, nil
	}
	return 0, rawError(err)
}

// rawError returns an error number for the errors of package net that have none.
func rawError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return syscall.ETIMEDOUT
	case errors.Is(err, net.ErrClosed):
		return syscall.EBADF
	}
	return err
}

// zoneIndex returns the index of the interface with this name, or 0.
func (h *Host) zoneIndex(name string) uint32 {
	if name == "" {
		return 0
	}
	return uint32(slices.IndexFunc(h.links(), func(l Link) bool { return l.Name == name }) + 1)
}

// zoneName returns the name of the interface with this index, or "".
func (h *Host) zoneName(index uint32) string {
	if index == 0 {
		return ""
	}
	if links := h.links(); int(index) <= len(links) {
		return links[index-1].Name
	}
	return ""
}
