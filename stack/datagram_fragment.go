package stack

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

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

// mustFragment reports whether a datagram of n bytes is longer than the MTU of its interface or its
// path. It returns false for a datagram without a route: gVisor returns the error for that.
func (d *datagram) mustFragment(dst netip.Addr, to *tcpip.FullAddress, n int) bool {
	nic := d.ep.Info().(*stack.TransportEndpointInfo).RegisterNICID
	if to != nil {
		nic = to.NIC
	}
	r, err := d.s.e.st.FindRoute(nic, tcpip.Address{}, gv.Address(dst), gv.Protocol(dst), false)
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
