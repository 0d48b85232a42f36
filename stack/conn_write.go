package stack

import (
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// writing is the progress of the first write of a socket. It is kept while the write
// waits for room, so that each of the op's buffers is visited once.
type writing struct {
	op   *api.Op
	rest opbuf.Source
}

// write executes api.KindWrite as far as there is room. It returns false if the op has to
// wait for more.
func (s *socket) write(op *api.Op) (done bool) {
	if op.Batch != nil {
		return s.writeBatch(op)
	}
	if s.awaitsBacklog() {
		return false
	}
	if s.writing.op != op {
		s.writing = writing{op, opbuf.NewSource(op.Bufs)}
	}
	if done = s.writeRest(op); done {
		s.writing = writing{}
	}
	return done
}

// writeRest writes the bytes of op that are left.
func (s *socket) writeRest(op *api.Op) (done bool) {
	if !s.network.Stream() {
		return s.writeDatagram(op)
	}
	rest := &s.writing.rest
	for first := true; first || rest.Len() > 0; first = false {
		n, err := s.writeStream(*rest)
		rest.Advance(n)
		op.N += n
		if s.ackedWrites != nil {
			s.countAccepted(n)
		}
		if op.Err = err; err != nil {
			return true
		}
		if n == 0 && (rest.Len() > 0 || !s.connected) { // an empty write needs no room
			return false
		}
	}
	return true
}

// writeStream gives bytes to the flow, or to gVisor. It returns how many there was room for.
func (s *socket) writeStream(data opbuf.Source) (n int, err error) {
	if s.flow != nil {
		return s.flow.write(data)
	}
	s.activateEndpoint()
	n, err = s.writeEndpoint(data)
	s.h.memory.endpoints.passed += n
	return n, err
}

func (s *socket) writeEndpoint(data opbuf.Source) (int, error) {
	s.h.source = data // a copy, because gVisor may read more than it accepts
	n, err := s.ep.Write(&s.h.source, tcpip.WriteOptions{})
	s.h.source = opbuf.Source{}
	switch err.(type) {
	case *tcpip.ErrWouldBlock:
		return 0, nil
	case *tcpip.ErrClosedForSend:
		if !s.connected {
			return 0, syscall.ENOTCONN
		}
	}
	return int(n), gv.Errno(err)
}

// awaitsBacklog reports whether a device is congested, so that no new send may start. The
// socket is then served when the backlog is empty.
func (s *socket) awaitsBacklog() bool {
	if !s.h.isCongested() {
		return false
	}
	if !s.blocked {
		s.blocked = true
		s.h.blockedWriters = append(s.h.blockedWriters, s)
	}
	return true
}

// serveBlockedWriters serves the sockets that awaitsBacklog has stopped, until one has filled the backlog again. That one
// then waits behind the others.
func (h *Host) serveBlockedWriters() {
	for len(h.blockedWriters) > 0 && !h.isCongested() {
		s := h.blockedWriters[0]
		h.blockedWriters[0], h.blockedWriters = nil, h.blockedWriters[1:]
		s.blocked = false
		s.serve()
	}
}
