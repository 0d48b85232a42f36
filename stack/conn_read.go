package stack

import (
	"io"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/waiter"
)

// read executes api.KindRead: it takes what has been received. It returns false if the op
// has to wait.
func (s *socket) read(op *api.Op) bool {
	if op.Batch != nil {
		return s.readBatch(op)
	}
	if s.flow != nil {
		return s.flow.read(op)
	}
	if s.listening() {
		op.Err = syscall.ENOTCONN
		return true
	}
	if op.WaitOnly {
		return s.shut&api.ShutRead != 0 || s.ep.Readiness(waiter.ReadableEvents) != 0
	}
	size, err := s.ep.GetSockOptInt(tcpip.ReceiveQueueSizeOption)
	if err == nil && size == 0 && s.network.Stream() {
		// The queue is empty, so this read only returns the state of the stream. With
		// Config.Foreign bytes may arrive meanwhile: a peek leaves them in the queue.
		_, err = s.ep.Read(io.Discard, tcpip.ReadOptions{Peek: true})
		if err == nil {
			size, err = s.ep.GetSockOptInt(tcpip.ReceiveQueueSizeOption)
		}
	}
	var res tcpip.ReadResult
	if err == nil {
		s.h.sink = opbuf.SinkOf(op, size)
		res, err = s.ep.Read(&s.h.sink, tcpip.ReadOptions{NeedRemoteAddr: !s.network.Stream()})
		s.h.sink = opbuf.Sink{}
	}
	switch err.(type) {
	case nil:
	case *tcpip.ErrWouldBlock:
		if s.connected && s.shut&api.ShutRead != 0 {
			op.EOF = true
			s.shutReceive()
		}
		return op.EOF
	case *tcpip.ErrClosedForReceive:
		if s.network.Stream() && !s.connected {
			op.Err = syscall.ENOTCONN
			return true
		}
		op.EOF = true
		return true
	case *tcpip.ErrBadBuffer: // the buffers have no room
		if s.network.Stream() {
			return true
		}
	default:
		op.Err = gv.Errno(err)
		return true
	}
	op.N = res.Count
	if s.network.Stream() {
		s.idleAfter(draining.IdleAfter)
		s.ep.ModerateRecvBuf(res.Count)
		s.h.deferred.readDone = true
		return true
	}
	op.Truncated = res.Total > res.Count
	op.From = s.h.net.AddrPort(res.RemoteAddr)
	return true
}
