package stack

import (
	"cmp"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// The local address of a datagram: api.Message.Local. gVisor reports the destination of a
// received datagram. It takes a source address for IPv6 only, so datagrams with a chosen
// source are built here, unless the route cache can send them.

// send sends one datagram through gVisor to an address, or to the socket's peer if to is
// invalid. from, if it is valid, is the source address of a UDP datagram to a unicast or broadcast
// address. Without an error, sent reports whether there was room.
func (d *datagram) send(what opbuf.Source, to netip.AddrPort, from netip.Addr) (n int, sent bool, err error) {
	e, opt, dst := d.s.e, tcpip.WriteOptions{}, d.peer.Addr()
	if to.IsValid() {
		dst = d.destination(to).Addr()
	}
	if !e.net.MayResolve(dst) {
		return 0, false, syscall.EHOSTUNREACH
	}
	if to.IsValid() {
		if err := d.checkDestination(dst); err != nil {
			return 0, false, err
		}
		e.datagrams.to = d.fullAddress(d.destination(to))
		opt.To = &e.datagrams.to
	}
	if d.dontFragment && d.mustFragment(dst, opt.To, what.Len()) {
		return 0, false, syscall.EMSGSIZE
	}
	d.allowFragments(what.Len())
	defer func() {
		if sent && d.sendBuffer.charge(n) {
			d.markSent(d.outgoingNIC(dst, opt.To))
		}
	}()
	if from.IsValid() && d.isUDP() && to.IsValid() && !to.Addr().Unmap().IsMulticast() {
		err = d.sendFrom(what, &e.datagrams.to, from)
		return what.Len(), err == nil, err
	}
	e.datagrams.source = what
	k, terr := d.ep.Write(&e.datagrams.source, opt)
	e.datagrams.source = opbuf.Source{}
	switch terr.(type) {
	case nil:
		return int(k), k > 0 || what.Len() == 0, nil
	case *tcpip.ErrWouldBlock:
		return 0, false, nil
	case *tcpip.ErrClosedForSend:
		return 0, false, syscall.EPIPE
	}
	return 0, false, gv.Errno(terr)
}

// sendFrom sends a datagram with the given source address, which must be one of the host's.
func (d *datagram) sendFrom(what opbuf.Source, to *tcpip.FullAddress, from netip.Addr) error {
	e, network := d.s.e, gv.Protocol(from)
	if d.localAddress().Port == 0 {
		if err := d.ep.Bind(tcpip.FullAddress{}); err != nil {
			return gv.Errno(err)
		}
	}
	switch {
	case d.shut&api.ShutWrite != 0:
		return syscall.EPIPE
	case what.Len() > header.UDPMaximumPacketSize-header.UDPMinimumSize:
		return syscall.EMSGSIZE
	case to.Port == 0:
		return syscall.EINVAL
	case network != gv.Protocol(gv.IP(to.Addr)):
		return syscall.EAFNOSUPPORT
	case e.st.CheckLocalAddress(0, network, gv.Address(from)) == 0:
		return syscall.EADDRNOTAVAIL
	}
	nic := to.NIC
	if to.Addr == header.IPv4Broadcast { // as on Linux it needs no route, and leaves by the interface of its source
		nic = e.st.CheckLocalAddress(0, network, gv.Address(from))
	}
	r, err := e.st.FindRoute(nic, gv.Address(from), to.Addr, network, false)
	if err != nil {
		return gv.Errno(err)
	}
	defer r.Release()
	if r.IsOutboundBroadcast() && !d.ep.SocketOptions().GetBroadcast() {
		return syscall.EACCES
	}
	v := buffer.NewViewSize(what.Len())
	what.Read(v.AsSlice())
	sum := checksum.Checksum(v.AsSlice(), 0)
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{
		ReserveHeaderBytes: header.UDPMinimumSize + int(r.MaxHeaderLength()), Payload: buffer.MakeWithView(v),
	})
	defer pkt.DecRef()
	pkt.TransportProtocolNumber = udp.ProtocolNumber
	u := header.UDP(pkt.TransportHeader().Push(header.UDPMinimumSize))
	length := uint16(pkt.Size())
	u.Encode(&header.UDPFields{SrcPort: d.localAddress().Port, DstPort: to.Port, Length: length})
	pseudo := r.PseudoHeaderChecksum(udp.ProtocolNumber, length)
	if sum = ^u.CalculateChecksum(checksum.Combine(pseudo, sum)); sum == 0 {
		sum = 0xffff // 0 means that there is no checksum (RFC 768)
	}
	u.SetChecksum(sum)
	ttl, _ := d.ep.GetSockOptInt(tcpip.IPv4TTLOption) // api.TTL sets it for IPv6 too; 0: not set
	err = r.WritePacket(stack.NetworkHeaderParams{
		Protocol: udp.ProtocolNumber, TTL: cmp.Or(uint8(ttl), r.DefaultTTL()), TOS: d.tos, DF: !d.fragments,
	}, pkt)
	if err == nil {
		e.st.Stats().UDP.PacketsSent.Increment()
	}
	return gv.Errno(err)
}

// allowFragments makes gVisor give a datagram of n bytes an ID if it is too long for one
// packet on any of the interfaces. gVisor fragments long datagrams in any case. But while
// the socket has "don't fragment" set, which is its initial state, packets have no ID, and
// a receiver would reassemble fragments of different datagrams into one. Datagrams that fit
// every interface keep the bit, as on Linux.
func (d *datagram) allowFragments(n int) {
	allow := n > d.s.e.links.maxUnfragmented()
	if allow == d.fragments {
		return
	}
	how := tcpip.PMTUDiscoveryWant
	if allow {
		how = tcpip.PMTUDiscoveryDont
	}
	if d.ep.SetSockOptInt(tcpip.MTUDiscoverOption, int(how)) == nil {
		d.fragments = allow
	}
}

// findRoute returns the route to dst. to is the address of the write, or nil on a connected socket.
func (d *datagram) findRoute(dst netip.Addr, to *tcpip.FullAddress) (*stack.Route, tcpip.Error) {
	nic := d.ep.Info().(*stack.TransportEndpointInfo).RegisterNICID
	if to != nil {
		nic = to.NIC
	}
	return d.s.e.st.FindRoute(nic, tcpip.Address{}, gv.Address(dst), gv.Protocol(dst), false)
}

// outgoingNIC returns the interface of the route to dst, or 0 if there is no route.
func (d *datagram) outgoingNIC(dst netip.Addr, to *tcpip.FullAddress) tcpip.NICID {
	r, err := d.findRoute(dst, to)
	if err != nil {
		return 0
	}
	defer r.Release()
	return r.OutgoingNIC()
}

// mustFragment reports whether a datagram of n bytes is longer than the MTU of its interface or its
// path. It returns false for a datagram without a route: gVisor returns the error for that.
func (d *datagram) mustFragment(dst netip.Addr, to *tcpip.FullAddress, n int) bool {
	r, err := d.findRoute(dst, to)
	if err != nil {
		return false
	}
	defer r.Release()
	headers := header.IPv4MinimumSize
	if r.NetProto() == header.IPv6ProtocolNumber {
		headers = header.IPv6MinimumSize
	}
	mtu := int(r.MTU()) + headers
	if path := d.s.e.ip.PathMTU(d.s.e.st, r.RemoteAddress()); path != 0 {
		mtu = min(mtu, path)
	}
	if d.isUDP() {
		headers += header.UDPMinimumSize
	}
	return headers+n > mtu
}

// maxUnfragmented returns the longest payload of a datagram that fits one IPv4 packet on
// every interface.
func (ls links) maxUnfragmented() int {
	mtu := header.IPv4MaximumPayloadSize
	for _, i := range ls {
		mtu = min(mtu, int(i.bridge.MTU()))
	}
	return mtu - header.IPv4MinimumSize - header.UDPMinimumSize
}
