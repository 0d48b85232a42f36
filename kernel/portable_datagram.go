package kernel

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
)

// bindDatagrams opens the socket. Without an address it gets a free port on all addresses.
func (s *portableSocket) bindDatagrams(addr netip.AddrPort) error {
	network, address := s.listenAddress(addr)
	lc := net.ListenConfig{Control: s.shareAddress}
	c, err := lc.ListenPacket(context.Background(), network, address)
	if err != nil {
		return err
	}
	s.udp = c.(*net.UDPConn)
	s.local = portableAddr(c.LocalAddr())
	s.applyOptions()
	s.reads.open(s.readDatagram, c.SetReadDeadline)
	s.writes.open(s.writeDatagram, c.SetWriteDeadline)
	s.start(&s.reads)
	return nil
}

// shareAddress applies api.ReuseAddr, which must be set before the bind.
func (s *portableSocket) shareAddress(_, _ string, c syscall.RawConn) error {
	if !optiontable.Value(s.options, api.ReuseAddr(false)) {
		return nil
	}
	return rawSocket{c}.setReuseAddr(s.network, true)
}

// connect executes api.KindConnect of a datagram socket. It uses the system call, because
// package net can neither connect a socket that is bound nor change its peer.
func (s *portableSocket) connect(op *api.Op) error {
	if s.udp == nil {
		if err := s.bindDatagrams(netip.AddrPort{}); err != nil {
			return err
		}
	}
	peer := toHost(op.Addr)
	to, err := s.sockaddr(peer)
	if err != nil {
		return err
	}
	raw, _ := s.raw()
	local, err := raw.connect(to)
	if err != nil {
		return err
	}
	ip := s.local.Addr()
	switch a := local.(type) {
	case *syscall.SockaddrInet4:
		ip = netip.AddrFrom4(a.Addr)
	case *syscall.SockaddrInet6:
		ip = netip.AddrFrom16(a.Addr).Unmap().WithZone(peer.Addr().Zone())
	}
	s.local, s.peer = netip.AddrPortFrom(ip, s.local.Port()), peer
	op.Local, op.Peer = s.local, s.peer
	return nil
}

// toHost replaces the wildcard as a destination by the loopback address. On Linux they mean
// the same, and some systems refuse the wildcard.
func toHost(addr netip.AddrPort) netip.AddrPort {
	switch ip := addr.Addr().Unmap(); {
	case !ip.IsUnspecified():
		return addr
	case ip.Is4():
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), addr.Port())
	}
	return netip.AddrPortFrom(netip.IPv6Loopback(), addr.Port())
}

// sockaddr converts a peer's address to the family of the socket. For an IPv6 socket, an IPv4
// address is mapped.
func (s *portableSocket) sockaddr(addr netip.AddrPort) (syscall.Sockaddr, error) {
	ip, port := addr.Addr(), int(addr.Port())
	if s.udp.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Is4() {
		if !ip.Unmap().Is4() {
			return nil, syscall.EAFNOSUPPORT
		}
		return &syscall.SockaddrInet4{Port: port, Addr: ip.As4()}, nil
	}
	zone, err := zoneIndex(ip)
	if err != nil {
		return nil, syscall.ENETUNREACH
	}
	return &syscall.SockaddrInet6{Port: port, Addr: ip.As16(), ZoneId: zone}, nil
}

// readDatagram executes a read. It fills one message of a batch: package net cannot read
// another one without waiting for it.
func (s *portableSocket) readDatagram(op *api.Op) error {
	buf := receiveBuffers.Get().(*receiveBuffer)
	defer receiveBuffers.Put(buf)
	n, from, err := s.udp.ReadFromUDPAddrPort(buf[:])
	if err != nil {
		return err
	}
	from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
	if op.Batch != nil {
		m := &op.Batch[0]
		m.N = scatter(m.Buffers, buf[:n])
		m.Addr, m.Local, m.Truncated = from, s.source(), m.N < n
		op.N = 1
		return nil
	}
	p := buf[:n]
	if op.Max > 0 {
		p = p[:min(op.Max, n)]
	}
	op.N = s.deliver(op, p)
	op.From, op.Truncated = from, op.N < n
	return nil
}

// source returns the socket's own address, or the zero Addr if the socket is bound to all
// addresses or to a group.
func (s *portableSocket) source() netip.Addr {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	if ip := s.local.Addr(); !ip.IsUnspecified() && !ip.IsMulticast() {
		return ip
	}
	return netip.Addr{}
}

// writeDatagram executes a write of one datagram, or of a batch, or a connect or shutdown that was
// queued behind them.
func (s *portableSocket) writeDatagram(op *api.Op) (err error) {
	switch op.Kind {
	case api.KindConnect:
		s.p.mu.Lock()
		defer s.p.mu.Unlock()
		return s.connect(op)
	case api.KindShutdown:
		s.p.mu.Lock()
		s.writes.end(aLongTimeAgo, syscall.EPIPE)
		s.p.mu.Unlock()
		return nil
	}
	if op.Batch == nil {
		op.N, err = s.send(op.Bufs, op.Addr)
		return err
	}
	for i := range op.Batch {
		m := &op.Batch[i]
		switch {
		case m.Addr.IsValid() && !s.supports(m.Addr.Addr()):
			return syscall.EAFNOSUPPORT
		case m.Local.IsValid() && m.Local.Unmap() != s.source():
			return syscall.EOPNOTSUPP // package net cannot choose the source
		}
		if m.N, err = s.send(m.Buffers, m.Addr); err != nil {
			return err
		}
		op.N++
	}
	return nil
}

// send sends a datagram. Without an address it goes to the socket's peer.
func (s *portableSocket) send(bufs [][]byte, to netip.AddrPort) (int, error) {
	p := slices.Concat(bufs...)
	if !to.IsValid() {
		return s.udp.Write(p)
	}
	return s.udp.WriteToUDPAddrPort(p, toHost(to))
}
