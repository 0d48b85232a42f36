package plainnet

import (
	"cmp"
	"context"
	"encoding/binary"
	"net/netip"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// wg-quick changes the machine's routes and name servers, so all of a program's traffic enters the
// tunnel. A host changes neither. This file closes the two ways around package net's sockets: those of
// package syscall, and the servers of resolv.conf.

// checkListen returns the error for a listen whose clients would bypass the tunnel, or 0.
func (h *Host) checkListen(fd int) syscall.Errno {
	local := localAddrOf(fd)
	if !local.IsValid() || h.policy().keeps(local, netip.AddrPort{}) || h.socketIsElsewhere(fd) {
		return 0
	}
	h.reportRefusal("listening on " + local.String())
	return unix.EADDRNOTAVAIL
}

// checkPeer checks the struct sockaddr of a connect or a send. A send without one goes to the peer that
// the connect has named.
func (h *Host) checkPeer(fd int, sockaddr []byte) syscall.Errno {
	peer := destinationOf(sockaddr)
	if !peer.IsValid() || h.policy().keeps(netip.AddrPort{}, peer) {
		return 0
	}
	local := localAddrOf(fd)
	// A loopback address is no excuse, because Linux sends from ::1 to any peer.
	isListed := !local.Addr().IsLoopback() && h.policy().keeps(local, netip.AddrPort{})
	if !local.IsValid() || isListed || h.socketIsElsewhere(fd) {
		return 0
	}
	h.reportRefusal("reaching " + peer.String())
	return unix.ENETUNREACH
}

func (h *Host) reportRefusal(attempt string) {
	const format = "%s fails, because a socket of the kernel would bypass the tunnel" + kernelAdvice
	h.warnOfSocket(&h.warnings.refused, format, attempt)
}

// localAddrOf returns the zero value unless fd is an IP socket.
func localAddrOf(fd int) netip.AddrPort {
	local, _ := syscall.Getsockname(fd)
	return addrPortOfSockaddr(local)
}

// destinationOf decodes every struct sockaddr to which Linux would send by IP, without its zone. It
// returns the zero value for any other.
func destinationOf(raw []byte) netip.AddrPort {
	const sizeWithoutZone = 24 // of a struct sockaddr_in6 (RFC 2133)
	if len(raw) < unix.SizeofSockaddrInet4 {
		return netip.AddrPort{}
	}
	switch family, port := binary.NativeEndian.Uint16(raw), binary.BigEndian.Uint16(raw[2:]); {
	case family == unix.AF_INET || family == unix.AF_UNSPEC:
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(raw[4:])), port)
	case family == unix.AF_INET6 && len(raw) >= sizeWithoutZone:
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(raw[8:])).Unmap(), port)
	}
	return netip.AddrPort{}
}

// ServersForDial returns the addresses that the Dial function of a net.Resolver gets in place of the
// servers of resolv.conf, or nil if it gets those. In a tunnel they are the tunnel's, as under wg-quick.
func (h *Host) ServersForDial(ctx context.Context, ofMachine []string) (servers []string) {
	if h.Simulated() || !h.Machine.IsTunnel || !h.Resolves() {
		return nil
	}
	defer h.Enter()()
	if n, err := h.Net(ctx); err == nil {
		ofTunnel, _ := n.NameServers()
		for _, s := range ofTunnel {
			servers = append(servers, netip.AddrPortFrom(s.Addr(), cmp.Or(s.Port(), 53)).String())
		}
	}
	if len(servers) == 0 {
		servers = slices.DeleteFunc(slices.Clone(ofMachine), func(server string) bool {
			peer, _ := netip.ParseAddrPort(server)
			return h.policy().keeps(netip.AddrPort{}, peer)
		})
	}
	if len(servers) == 0 { // the lookup goes on, because many Dial functions ignore the address
		h.warn("the Dial function of a net.Resolver gets no address, because the machine's DNS servers "+
			"would bypass the tunnel; name a server in %s", "RINGTAIL_DNS")
		return []string{""}
	}
	return servers
}
