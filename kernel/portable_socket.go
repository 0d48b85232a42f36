package kernel

import (
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
)

// A portableSocket is a socket of the transport. Package net creates a socket only to listen
// or to connect, so ln, tcp and udp are nil before that.
type portableSocket struct {
	p       *portable
	number  uint64
	network api.Network
	options optiontable.Set // the others have the system's default

	ln  *net.TCPListener // of a stream that is bound and not connected
	tcp *net.TCPConn
	udp *net.UDPConn

	local, peer   netip.AddrPort
	listening     bool
	accepted      bool
	closed        bool
	writeCut      bool // the close has cut off a write
	reads, writes direction
	goroutines    sync.WaitGroup // of both directions
}

func (s *portableSocket) Number() uint64 { return s.number }

// open executes api.KindSocket.
func (p *portable) open(op *api.Op) {
	if op.Network < api.TCP || op.Network > api.UDP6 {
		complete(op, syscall.EPROTONOSUPPORT)
		return
	}
	op.NewSock = p.add(op.Network)
	complete(op, nil)
}

func (p *portable) add(n api.Network) *portableSocket {
	p.numbers++
	s := &portableSocket{p: p, number: p.numbers, network: n, options: defaultOptions(n)}
	p.sockets[s] = struct{}{}
	return s
}

func (s *portableSocket) execute(op *api.Op) {
	if op.Addr.IsValid() && op.Kind != api.KindListen && !s.supports(op.Addr.Addr()) {
		complete(op, syscall.EAFNOSUPPORT)
		return
	}
	if s.reads.endError == io.EOF && direct.IsGracefulClose(op.Opt) {
		s.reads.reopen()
	}
	switch op.Kind {
	case api.KindRead, api.KindAccept:
		s.submit(&s.reads, op)
	case api.KindWrite:
		s.submit(&s.writes, op)
	case api.KindConnect:
		switch {
		case s.network.Stream():
			s.dial(op)
		case s.writes.op != nil && s.peer.IsValid():
			s.writes.ops.Push(op) // the waiting datagrams are for the previous peer
		default:
			complete(op, portableError(s.connect(op)))
		}
	case api.KindClose:
		s.close(op, time.Duration(optiontable.Value(s.options, api.Linger(-1))))
	default:
		complete(op, portableError(s.do(op)))
	}
}

// supports reports whether the socket can have a as its address, or its peer's.
func (s *portableSocket) supports(a netip.Addr) bool {
	switch s.network {
	case api.TCP4, api.UDP4:
		return a.Unmap().Is4()
	case api.TCP6, api.UDP6:
		return !a.Unmap().Is4()
	}
	return true
}

// do executes the ops that never wait.
func (s *portableSocket) do(op *api.Op) (err error) {
	switch op.Kind {
	case api.KindBind:
		err = s.bind(op.Addr)
		op.Local = s.local
	case api.KindListen:
		err = s.listen(op.Addr)
	case api.KindShutdown:
		err = s.shutdown(op)
	case api.KindOption:
		err = s.setOption(op.Opt)
	case api.KindQuery:
		op.Opt, err = s.option(op.Opt)
	case api.KindJoin, api.KindLeave:
		err = s.membership(op)
	case api.KindName:
		op.Local, op.Peer = s.name(), s.peer
	default:
		err = syscall.EOPNOTSUPP
	}
	return err
}

// name returns the socket's address: the wildcard if it is bound to none.
func (s *portableSocket) name() netip.AddrPort {
	switch {
	case s.local.IsValid():
		return s.local
	case s.network == api.TCP4 || s.network == api.UDP4:
		return netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	}
	return netip.AddrPortFrom(netip.IPv6Unspecified(), 0)
}

// submit queues an op, or fails it if the socket's state does not allow it.
func (s *portableSocket) submit(d *direction, op *api.Op) {
	if err := s.prepare(op); err != nil {
		complete(op, err)
		return
	}
	d.ops.Push(op)
	s.start(d)
}

// prepare checks the socket's state before a read, a write or an accept. The first write
// binds a datagram socket.
func (s *portableSocket) prepare(op *api.Op) error {
	accept, stream := op.Kind == api.KindAccept, s.network.Stream()
	switch {
	case accept && !stream, op.Batch != nil && stream:
		return syscall.EOPNOTSUPP
	case accept && !s.listening:
		return syscall.EINVAL
	case !accept && stream && s.tcp == nil && !s.connecting():
		return syscall.ENOTCONN
	case op.Kind == api.KindWrite && !stream && op.Batch == nil && !op.Addr.IsValid() && !s.peer.IsValid():
		return syscall.EDESTADDRREQ // systems return different errors
	case op.Kind == api.KindWrite && !stream && s.udp == nil:
		return portableError(s.bindDatagrams(netip.AddrPort{}))
	}
	return nil
}

func (s *portableSocket) bind(addr netip.AddrPort) error {
	switch {
	case s.tcp != nil:
		return syscall.EISCONN
	case s.local.IsValid() || s.connecting():
		return syscall.EINVAL
	case s.network.Stream():
		return s.bindStream(addr)
	}
	return s.bindDatagrams(addr)
}

// shutdown executes api.KindShutdown. With api.Request.Whole the end of the stream is queued
// behind the writes that wait.
func (s *portableSocket) shutdown(op *api.Op) error {
	awaitsHandshake := op.Whole && op.How == api.ShutWrite && s.connecting() && s.writes.ops.Len() > 0
	if s.tcp == nil && !s.peer.IsValid() && !awaitsHandshake {
		return syscall.ENOTCONN
	}
	if op.How&api.ShutRead != 0 {
		s.reads.end(aLongTimeAgo, io.EOF)
	}
	if op.How&api.ShutWrite == 0 {
		return nil
	}
	if op.Whole && s.writes.op != nil {
		last := api.NewOp()
		last.Kind, last.Done = api.KindShutdown, (*api.Op).Free
		s.writes.ops.Push(last)
		return nil
	}
	s.writes.end(aLongTimeAgo, syscall.EPIPE)
	if s.tcp == nil {
		return nil
	}
	return s.tcp.CloseWrite()
}

// close executes api.KindClose. It waits for the goroutines of both directions, and then for
// package net's close, which can take as long as api.Linger.
//
// With api.Request.Whole writes continue during that time. If one is cut off nevertheless,
// the connection is reset. The reset discards bytes that were accepted but not sent: package
// net does not report when the peer has them.
func (s *portableSocket) close(op *api.Op, linger time.Duration) {
	s.closed = true
	s.reads.end(aLongTimeAgo, net.ErrClosed)
	end := time.Now().Add(linger)
	if op.Whole && linger > 0 {
		s.writes.end(end, net.ErrClosed)
	} else {
		s.writes.end(aLongTimeAgo, net.ErrClosed)
	}
	s.p.closes.Go(func() {
		s.goroutines.Wait()
		if op.Whole && s.writeCut {
			linger = 0
		}
		s.release(linger, end)
		s.p.mu.Lock()
		defer s.p.mu.Unlock()
		s.reads.fail(net.ErrClosed) // they wait if a datagram socket was never bound
		delete(s.p.sockets, s)
		complete(op, nil)
	})
}

// abort closes the socket without lingering, because the transport is being closed. A close that
// has begun before loses its writes, and still lingers.
func (s *portableSocket) abort() {
	if s.closed {
		s.writes.end(aLongTimeAgo, net.ErrClosed)
		return
	}
	op := api.NewOp()
	op.Done = (*api.Op).Free
	if s.p.resets || optiontable.Value(s.options, api.Linger(-1)) == 0 {
		s.close(op, 0)
	} else {
		s.close(op, -1)
	}
}

// release closes package net's socket. A close that lingers returns less than a second after end, at
// the latest.
func (s *portableSocket) release(linger time.Duration, end time.Time) {
	switch {
	case s.ln != nil:
		s.ln.Close()
	case s.udp != nil:
		s.udp.Close()
	case s.tcp != nil:
		if linger == 0 {
			s.tcp.SetLinger(0)
		} else if rest := time.Until(end); rest > 0 {
			s.tcp.SetLinger(int((rest + time.Second - 1) / time.Second))
		}
		s.tcp.Close()
	}
}
