package stack

import (
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/ports"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// gVisor reserves a port for the address and the IP versions of the bind, but releases it for those that the endpoint has
// when it ends. A connect changes them if the endpoint is bound to the wildcard, so the reservation would stay for ever
// (docs/upstream.md, "A connect leaks a wildcard port"). This file moves the reservation along with the endpoint.

// connectEndpoint connects the socket's endpoint, and returns gVisor's result.
func (s *socket) connectEndpoint(to tcpip.FullAddress) tcpip.Error {
	defer s.updateSharedPort()
	switch bound := s.localAddress(); {
	case bound.Port == 0:
	case s.network.Stream() && bound.Addr.Len() == 0 && s.state() == tcp.StateBound:
		return s.connectWildcardStream(to, bound.Port)
	case s.network == api.UDP && s.ep.Info().(*stack.TransportEndpointInfo).ID.LocalAddress.Len() == 0:
		return s.connectDualStackDatagrams(to, bound.Port)
	}
	return s.ep.Connect(to)
}

// connectWildcardStream connects a stream that is bound to the wildcard. The endpoint gets the source address of its route.
func (s *socket) connectWildcardStream(to tcpip.FullAddress, port uint16) tcpip.Error {
	st, network := s.h.st, gv.Protocol(gv.IP(to.Addr))
	r, err := st.FindRoute(to.NIC, tcpip.Address{}, to.Addr, network, false)
	if err != nil {
		return s.ep.Connect(to) // fails too
	}
	source := r.LocalAddress()
	r.Release()

	// The new reservation comes first, because the handshake may fail on another goroutine before Connect returns.
	st.ReserveTuple(s.reservation(network, source, port))
	err = s.ep.Connect(to)
	if s.localAddress().Addr != source {
		st.ReleasePort(s.reservation(network, source, port))
		return err
	}
	_, started := err.(*tcpip.ErrConnectStarted)
	dualStack := s.network == api.TCP && !s.portIsIPv4
	if dualStack || s.network == api.TCP6 {
		st.ReleasePort(s.reservation(ipv6.ProtocolNumber, tcpip.Address{}, port))
	}
	if s.network != api.TCP6 && !(dualStack && started) { // in that one case gVisor has released it
		st.ReleasePort(s.reservation(ipv4.ProtocolNumber, tcpip.Address{}, port))
	}
	return err
}

// connectDualStackDatagrams connects a UDP socket of both IP versions that is bound to the wildcard. The endpoint keeps the
// wildcard, but it is for IPv4 only while its peer is an IPv4 address.
func (s *socket) connectDualStackDatagrams(to tcpip.FullAddress, port uint16) tcpip.Error {
	err := s.ep.Connect(to)
	if is4 := gv.IP(to.Addr).Is4(); err == nil && is4 != s.portIsIPv4 {
		r := s.reservation(ipv6.ProtocolNumber, tcpip.Address{}, port)
		if s.portIsIPv4 = is4; is4 {
			s.h.st.ReleasePort(r)
		} else {
			s.h.st.ReserveTuple(r)
		}
	}
	return err
}

// reservation returns the entry in gVisor's table of ports that a bind of the socket makes for one IP version.
func (s *socket) reservation(network tcpip.NetworkProtocolNumber, at tcpip.Address, port uint16) ports.Reservation {
	r := ports.Reservation{Networks: []tcpip.NetworkProtocolNumber{network}, Addr: at, Port: port}
	if reuses := s.ep.SocketOptions().GetReuseAddress(); s.network.Stream() {
		r.Transport, r.Flags.TupleOnly = tcp.ProtocolNumber, reuses
	} else {
		r.Transport, r.Flags.MostRecent = udp.ProtocolNumber, reuses
	}
	return r
}
