package kernel

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// bindStream binds a stream by listening, because package net has no separate bind. So a
// bind fails if the port is in use, and port 0 becomes a free port. The difference: a peer
// that connects before api.KindListen is queued, not refused.
func (s *portableSocket) bindStream(addr netip.AddrPort) error {
	network, address := s.listenAddress(addr)
	lc := net.ListenConfig{KeepAlive: -1}
	ln, err := lc.Listen(context.Background(), network, address)
	if err != nil {
		return err
	}
	s.ln = ln.(*net.TCPListener)
	s.local = portableAddr(ln.Addr())
	return nil
}

// listenAddress returns the arguments with which package net binds to addr. Package net takes
// 0.0.0.0 for the wildcard of both families unless the network's name has a 4.
func (s *portableSocket) listenAddress(addr netip.AddrPort) (network, address string) {
	network = s.network.String()
	ip := addr.Addr().Unmap()
	if ip.Is4() {
		network = network[:len("tcp")] + "4"
	}
	if !ip.IsValid() || ip.IsUnspecified() {
		return network, ":" + strconv.Itoa(int(addr.Port()))
	}
	return network, netip.AddrPortFrom(ip, addr.Port()).String()
}

// listen executes api.KindListen. A socket that was not bound is bound to addr, or to all addresses. Package net chooses
// the backlog.
func (s *portableSocket) listen(addr netip.AddrPort) error {
	switch {
	case !s.network.Stream():
		return syscall.EOPNOTSUPP
	case s.tcp != nil || s.connecting():
		return syscall.EINVAL
	case s.ln == nil:
		if s.local.IsValid() { // bound, and then a connect has failed
			addr = s.local
		} else if addr.IsValid() && !s.supports(addr.Addr()) {
			return syscall.EAFNOSUPPORT
		}
		if err := s.bindStream(addr); err != nil {
			return err
		}
	}
	s.listening = true
	s.reads.open(s.accept, s.ln.SetDeadline)
	return nil
}

func (s *portableSocket) accept(op *api.Op) error {
	c, err := s.ln.AcceptTCP()
	if err != nil {
		return err
	}
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	if s.closed {
		c.Close()
		return net.ErrClosed
	}
	n := s.p.add(s.network)
	n.options = slices.Clone(s.options)
	n.accepted = true
	n.connected(c)
	op.NewSock, op.Local, op.Peer = n, n.local, n.peer
	return nil
}

// connecting reports whether the connect of a stream is being executed.
func (s *portableSocket) connecting() bool {
	return s.writes.op != nil && s.writes.op.Kind == api.KindConnect
}

// dial executes api.KindConnect of a stream. Reads and writes wait until it ends.
func (s *portableSocket) dial(op *api.Op) {
	switch {
	case s.tcp != nil:
		complete(op, syscall.EISCONN)
		return
	case s.listening:
		complete(op, syscall.EOPNOTSUPP)
		return
	case s.connecting():
		complete(op, syscall.EALREADY)
		return
	}
	d := net.Dialer{KeepAlive: -1}
	if s.local.IsValid() {
		d.LocalAddr = s.unbind()
	}
	network, address := s.network.String(), op.Addr.String()
	ctx, cancel := context.WithCancel(context.Background())
	s.writes.op = op
	s.writes.setDeadline = func(time.Time) error { cancel(); return nil }
	s.goroutines.Go(func() {
		defer cancel()
		c, err := d.DialContext(ctx, network, address)
		s.p.mu.Lock()
		defer s.p.mu.Unlock()
		if err == nil {
			s.connected(c.(*net.TCPConn))
			op.Local, op.Peer = s.local, s.peer
		}
		s.writes.finish(err)
		if err != nil {
			s.reads.fail(syscall.ENOTCONN)
			s.writes.fail(syscall.ENOTCONN)
		}
		s.start(&s.reads)
		s.start(&s.writes)
	})
}

// unbind closes the listener of a bound stream, and returns its address for net.Dialer. The
// wildcard has no IP there, so that it fits peers of both families.
func (s *portableSocket) unbind() *net.TCPAddr {
	if s.ln != nil {
		s.ln.Close()
		s.ln = nil
	}
	addr := net.TCPAddrFromAddrPort(s.local)
	if s.local.Addr().IsUnspecified() {
		addr.IP = nil
	}
	return addr
}

// connected gives the socket its connection.
func (s *portableSocket) connected(c *net.TCPConn) {
	s.tcp = c
	s.local, s.peer = portableAddr(c.LocalAddr()), portableAddr(c.RemoteAddr())
	s.applyOptions()
	s.reads.open(s.readStream, c.SetReadDeadline)
	s.writes.open(s.writeStream, c.SetWriteDeadline)
}

func (s *portableSocket) readStream(op *api.Op) (err error) {
	if op.WaitOnly {
		raw, err := s.tcp.SyscallConn()
		if err != nil {
			return err
		}
		return rawSocket{raw}.awaitReadable()
	}
	if op.Bufs != nil {
		// Only the first buffer with room is used: a read may return less than was asked.
		i := slices.IndexFunc(op.Bufs, func(p []byte) bool { return len(p) > 0 })
		if i >= 0 {
			op.N, err = s.tcp.Read(op.Bufs[i])
		}
		return err
	}
	buf := receiveBuffers.Get().(*receiveBuffer)
	defer receiveBuffers.Put(buf)
	p := buf[:]
	if op.Max > 0 {
		p = p[:min(op.Max, len(p))]
	}
	n, err := s.tcp.Read(p)
	if n > 0 {
		op.N = s.deliver(op, p[:n])
	}
	return err
}

// A receiveBuffer is large enough for any datagram.
type receiveBuffer [64 << 10]byte

var receiveBuffers = sync.Pool{New: func() any { return new(receiveBuffer) }}

// deliver copies received bytes into the buffers of a read, and returns how many fit. It
// allocates the buffers if the read has none.
func (s *portableSocket) deliver(op *api.Op, p []byte) int {
	bufs := op.Bufs
	if bufs == nil && len(p) > 0 {
		s.p.mu.Lock() // required by api.Request.Alloc
		bufs = op.Alloc(op, len(p))
		s.p.mu.Unlock()
	}
	return scatter(bufs, p)
}

// scatter copies p into buffers, and returns how many bytes fit.
func scatter(bufs [][]byte, p []byte) (n int) {
	for _, b := range bufs {
		n += copy(b, p[n:])
	}
	return n
}

// writeStream executes a write, or the shutdown that was queued behind the writes.
func (s *portableSocket) writeStream(op *api.Op) error {
	if op.Kind == api.KindShutdown {
		if s.writeCut {
			return nil // the connection is reset instead
		}
		return s.tcp.CloseWrite()
	}
	bufs := net.Buffers(slices.Clone(op.Bufs)) // WriteTo changes the slice
	n, err := bufs.WriteTo(s.tcp)
	op.N = int(n)
	return err
}
