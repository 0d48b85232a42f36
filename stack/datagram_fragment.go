package stack

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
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
func (s *socket) allowFragments(n int) {
	allow := n > s.h.maxUnfragmented()
	if allow == s.fragments {
		return
	}
	how := tcpip.PMTUDiscoveryWant
	if allow {
		how = tcpip.PMTUDiscoveryDont
	}
	if s.ep.SetSockOptInt(tcpip.MTUDiscoverOption, int(how)) == nil {
		s.fragments = allow
	}
}

// mustFragment reports whether a datagram of n bytes is longer than the MTU of its interface or its
// path. It returns false for a datagram without a route: gVisor returns the error for that.
func (s *socket) mustFragment(dst netip.Addr, to *tcpip.FullAddress, n int) bool {
	nic := s.ep.Info().(*stack.TransportEndpointInfo).RegisterNICID
	if to != nil {
		nic = to.NIC
	}
	r, err := s.h.st.FindRoute(nic, tcpip.Address{}, gv.Address(dst), gv.Protocol(dst), false)
	if err != nil {
		return false
	}
	defer r.Release()
	headers := header.IPv4MinimumSize
	if r.NetProto() == header.IPv6ProtocolNumber {
		headers = header.IPv6MinimumSize
	}
	mtu := int(r.MTU()) + headers
	if path := s.h.ipWrapper.PathMTU(s.h.st, r.RemoteAddress()); path != 0 {
		mtu = min(mtu, path)
	}
	if s.network != api.ICMP4 && s.network != api.ICMP6 {
		headers += header.UDPMinimumSize
	}
	return headers+n > mtu
}

// maxUnfragmented returns the longest payload of a datagram that fits one IPv4 packet on
// every interface.
func (h *Host) maxUnfragmented() int {
	mtu := header.IPv4MaximumPayloadSize
	for _, i := range h.links {
		mtu = min(mtu, int(i.bridge.MTU()))
	}
	return mtu - header.IPv4MinimumSize - header.UDPMinimumSize
}
