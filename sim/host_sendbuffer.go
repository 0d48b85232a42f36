package sim

import (
	"bytes"
	"errors"
	"net"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// A sendBuffer counts the bytes of a stream socket whose writes have returned, and that TCP has not
// taken yet: see HostConfig.SendBuffer. Guarded by eventLoop.mu.
type sendBuffer struct {
	queued   int       // bytes that TCP has not taken yet
	err      error     // all further writes return it at once
	deferred []*api.Op // a shutdown and a close, which wait until queued is 0
}

// buffer returns the op to execute for op, or nil if there is none now. If the send buffer has room
// for a write, buffer completes it for its caller, and returns a copy. A shutdown or a close waits
// until the buffered writes are done; a close ends the pending reads at once.
func (s *sequencer) buffer(op *api.Op) *api.Op {
	if s.memory || s.bufferSize == 0 || op.Sock == nil || !op.Network.Stream() {
		return op
	}
	w, sock := s.host.w, op.Sock.Number()
	w.loop.mu.Lock()
	e := s.sendBuffers[sock]
	if op.Kind == api.KindWrite {
		own := s.bufferWrite(sock, op)
		w.loop.mu.Unlock()
		if own != op {
			op.Complete()
		}
		return own
	}
	defer w.loop.mu.Unlock()
	ends, shuts := op.Kind == api.KindClose, op.Kind == api.KindShutdown && op.How != api.ShutRead
	if shuts {
		e = s.sendBufferOf(sock)
		e.err = syscall.EPIPE
	}
	switch {
	case e == nil:
	case e.queued > 0 && (ends || shuts):
		e.deferred = append(e.deferred, op)
		if ends {
			s.cancelReads(sock)
		}
		return nil
	case ends:
		delete(s.sendBuffers, sock)
	}
	return op
}

// bufferWrite is buffer for a write. If it does not return op itself, the caller completes op. w.loop.mu
// is held.
func (s *sequencer) bufferWrite(sock uint64, op *api.Op) *api.Op {
	e := s.sendBufferOf(sock)
	if op.Err = e.err; op.Err != nil {
		return nil
	}
	n := 0
	for _, b := range op.Bufs {
		n += len(b)
	}
	if e.queued+n > s.bufferSize {
		return op
	}
	data := bytes.Join(op.Bufs, nil)
	own := api.NewOp()
	own.Request = op.Request
	own.Bufs = [][]byte{data}
	own.Done = func(own *api.Op) { s.writeDone(e, n, own) }
	e.queued += n
	op.N = n
	return own
}

// sendBufferOf returns the send buffer of a socket, and creates it if necessary. w.loop.mu is held.
func (s *sequencer) sendBufferOf(sock uint64) *sendBuffer {
	e := s.sendBuffers[sock]
	if e == nil {
		e = &sendBuffer{}
		s.sendBuffers[sock] = e
	}
	return e
}

// recordReadError records that a read has returned the error that ended the connection. Later writes
// return EPIPE, as on Linux. w.loop.mu is held.
func (s *sequencer) recordReadError(op *api.Op) {
	if s.bufferSize == 0 || s.memory || op.Kind != api.KindRead || !op.Network.Stream() {
		return
	}
	if why := syscall.Errno(0); errors.As(op.Err, &why) && why != syscall.ECANCELED && why != syscall.ENOTCONN {
		s.sendBufferOf(op.Sock.Number()).err = syscall.EPIPE
	}
}

// writeDone runs when a buffered write has been executed. After the last one it submits the
// deferred ops.
func (s *sequencer) writeDone(e *sendBuffer, n int, own *api.Op) {
	w := s.host.w
	w.loop.mu.Lock()
	e.queued -= n
	if own.Err != nil && (e.err == nil || own.Err != syscall.EPIPE) { // EPIPE would hide the cause
		e.err = own.Err
	}
	var next []*api.Op
	if e.queued == 0 {
		next, e.deferred = e.deferred, nil
	}
	w.loop.mu.Unlock()
	own.Free()
	for _, op := range next {
		s.Submit(op)
	}
}

// cancelReads ends the pending reads of a socket that is about to be closed. w.loop.mu is held.
func (s *sequencer) cancelReads(sock uint64) {
	for _, f := range s.host.w.loop.pendingOps {
		if f.s == s && f.op.Kind == api.KindRead && f.task.key.sock == sock {
			f.postCancel(net.ErrClosed)
		}
	}
}
