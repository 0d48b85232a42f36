package dgram

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/intercept"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/waiter"
)

// A mirror is the state of a socket that stands for a peer's socket. With BySource, the address of a read
// is the one to which the peer has sent, and the address of a write is the one from which the peer
// receives. Otherwise the socket is connected to the peer. Its endpoint only holds the options.
type mirror struct {
	*intercept.Mirror
	s *Socket

	// The source address of the last write stays borrowed, so that its route can be cached.
	route    bridge.RouteKey
	giveBack func() // nil if route.Local is not borrowed
}

// BeginMirror makes a new socket the end of an intercepted session that has no endpoint. The socket must
// not be bound or connected afterwards.
func (s *Socket) BeginMirror(m *intercept.Mirror) intercept.Receiver {
	s.session = m.Session
	s.mirror = &mirror{Mirror: m, s: s}
	s.maySendFast = s.IsUDP()
	return s.mirror
}

// Mirror returns the argument of BeginMirror, or nil.
func (s *Socket) Mirror() *intercept.Mirror {
	if s.mirror == nil {
		return nil
	}
	return s.mirror.Mirror
}

// countReceived counts a packet that the peer has sent to an address, and returns the addresses of its read.
func (m *mirror) countReceived(to netip.AddrPort) addresses {
	if m.s.IsUDP() {
		m.s.set.udpStats.PacketsReceived.Increment()
	}
	from, local := to, m.Peer
	if !m.BySource {
		from, local = m.Peer, to
	}
	return addresses{from: from.Addr(), fromPort: from.Port(), to: local.Addr(), isOwn: true}
}

// ReceiveBytes implements intercept.Receiver.
func (m *mirror) ReceiveBytes(to netip.AddrPort, payload []byte) {
	a := m.countReceived(to)
	m.s.deliver(&a, to.Port(), payload)
}

// ReceivePacket implements intercept.Receiver. Unlike the fast path, it also runs on a host with foreign
// goroutines.
func (m *mirror) ReceivePacket(to netip.AddrPort, head []byte, data stack.PacketData) {
	s, a := m.s, m.countReceived(to)
	s.set.lockQueues()
	if w := s.reserve(); w != nil {
		w.Write(head)
		data.ReadTo(w, true) // a bytes.Buffer returns no error
		s.commit(a, len(head)+data.Size())
	} else {
		s.countOverflow(to.Port())
	}
	s.set.unlockQueues()
	s.owner.Wake()
}

// ReceiveError implements intercept.Receiver.
func (m *mirror) ReceiveError(err syscall.Errno) {
	m.s.ep.SocketOptions().SetLastError(gv.Error(err))
	listener{m.s}.NotifyEvent(waiter.EventErr)
}

// prepareSend checks the address of a write, and sets m.route. It returns the source port.
func (m *mirror) prepareSend(address netip.AddrPort) (port uint16, err error) {
	ip, port := address.Addr().Unmap().WithZone(""), address.Port()
	switch {
	case m.s.session == nil:
		return 0, syscall.ENOTCONN // it has ended
	case !m.BySource && ip.IsValid() && ip != m.Peer.Addr():
		return 0, syscall.EISCONN
	case !m.BySource:
		ip, port = m.First.Addr(), m.First.Port()
	case !ip.IsValid():
		return 0, syscall.EDESTADDRREQ
	case port == 0 && m.s.IsUDP():
		return 0, syscall.EINVAL
	}
	if m.giveBack == nil || m.route.Local != ip {
		m.endBorrow()
		m.route = bridge.RouteKey{NIC: m.NIC(), Local: ip, Remote: m.Peer.Addr()}
		m.giveBack, err = m.Borrow(ip)
	}
	return port, err
}

// endBorrow returns the borrowed address, and drops the cached route that would keep it.
func (m *mirror) endBorrow() {
	if m.giveBack != nil {
		m.s.set.routes.Forget(m.route)
		m.giveBack()
		m.giveBack = nil
	}
}

// sendFast is the part of Socket.SendFast that copies a datagram of n bytes into a frame.
func (m *mirror) sendFast(bufs [][]byte, n int, address netip.AddrPort) (sent bool) {
	t := m.s.set
	m.s.forgetLastSend()
	port, err := m.prepareSend(address)
	if err != nil || m.s.hasError() || t.ip.PathMTU(t.st, m.Peer.Addr()) != 0 {
		return false
	}
	return t.routes.Send(&m.route, port, m.Peer.Port(), m.s.tos, bufs, n)
}

// send sends a datagram or an echo reply through gVisor's IP layer.
func (m *mirror) send(payload opbuf.Source, address netip.AddrPort) error {
	s, n := m.s, payload.Len()
	port, err := m.prepareSend(address)
	if err == nil {
		err = gv.Errno(s.ep.LastError())
	}
	if err != nil {
		return err
	}
	r, terr := m.route.FindRoute(s.set.st)
	if terr != nil {
		return gv.Errno(terr)
	}
	defer r.Release()
	if n > header.UDPMaximumPacketSize-header.UDPMinimumSize || (s.dontFragment && s.exceedsMTU(r, n)) {
		return syscall.EMSGSIZE
	}
	var pkt *stack.PacketBuffer
	if s.IsUDP() {
		pkt = newDatagram(r, port, m.Peer.Port(), payload)
	} else if pkt, err = newEchoReply(r, m.Peer.Port(), payload); err != nil {
		return err
	}
	s.allowFragments(n)
	if err := s.writePacket(r, pkt); err != nil {
		return err
	}
	m.CountSent()
	if s.sendBuffer.charge(n) {
		s.markSent(r.OutgoingNIC())
	}
	return nil
}

// newEchoReply returns an ICMP message as a packet for a route, with the given identifier and a new
// checksum. It returns EINVAL if the message is no echo reply, as a ping socket does for anything but a
// request.
func newEchoReply(r *stack.Route, ident uint16, message opbuf.Source) (*stack.PacketBuffer, error) {
	const headerLen = header.ICMPv4MinimumSize
	echo := make(header.ICMPv4, message.Len()) // ICMPv6 has the same fields
	message.Read(echo)
	protocol, reply, pseudo := header.ICMPv4ProtocolNumber, header.ICMPv4EchoReply, uint16(0)
	if r.NetProto() == header.IPv6ProtocolNumber {
		protocol, reply = header.ICMPv6ProtocolNumber, header.ICMPv4Type(header.ICMPv6EchoReply)
		pseudo = r.PseudoHeaderChecksum(protocol, uint16(len(echo)))
	}
	if len(echo) < headerLen || echo.Type() != reply || echo.Code() != 0 {
		return nil, syscall.EINVAL
	}
	echo.SetIdent(ident)
	echo.SetChecksum(0)
	echo.SetChecksum(^checksum.Checksum(echo, pseudo))
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{
		ReserveHeaderBytes: headerLen + int(r.MaxHeaderLength()),
		Payload:            buffer.MakeWithData(echo[headerLen:]),
	})
	copy(pkt.TransportHeader().Push(headerLen), echo)
	pkt.TransportProtocolNumber = protocol
	return pkt, nil
}
