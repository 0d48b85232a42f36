package plainnet

import (
	"net/netip"
	"slices"
)

// A Policy tells which sockets of a real host stay on the kernel, besides those on loopback
// addresses. With the zero value, all other sockets and all lookups use the host.
type Policy struct {
	// SharesAddrs is true if the host shares the kernel's addresses. It then takes only TCP listeners
	// and perhaps UDP sockets with a port (see Machine.KernelUDP), and the program sees the kernel's interfaces. Host.Links must
	// return the device's interface first, and then the kernel's other interfaces.
	SharesAddrs bool

	// KernelResolves leaves lookups to package net, which reads the machine's files and reaches the
	// machine's DNS servers through the kernel.
	KernelResolves bool

	// KernelPorts are the local ports whose listeners and UDP sockets stay on the kernel.
	KernelPorts []uint16

	// KernelPrefixes are the networks that the kernel serves: it carries the sockets that are bound or
	// connected to one of their addresses.
	KernelPrefixes []netip.Prefix

	// Announces makes the host print a line for each listener that it takes.
	Announces bool
}

// IsKernelAddr reports whether ip is a loopback address or in one of the KernelPrefixes. The
// unspecified address is in no prefix, so that 0.0.0.0/0 does not publish a listener.
func (p *Policy) IsKernelAddr(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	return ip.IsLoopback() || !ip.IsUnspecified() && p.hasPrefix(ip)
}

// hasPrefix reports whether ip is in one of the KernelPrefixes. A multicast group is only in a prefix of
// groups, because package net binds the socket of a group to every address.
func (p *Policy) hasPrefix(ip netip.Addr) bool {
	for _, prefix := range p.KernelPrefixes {
		if prefix.Contains(ip) && prefix.Masked().Addr().IsMulticast() == ip.IsMulticast() {
			return true
		}
	}
	return false
}

// keeps reports whether a socket stays on the kernel because it uses loopback, or because the user
// has listed it. peer is the zero value if the socket is not connected.
func (p *Policy) keeps(local, peer netip.AddrPort) bool {
	if p.IsKernelAddr(local.Addr()) {
		return true
	}
	if peer.IsValid() {
		return p.IsKernelAddr(peer.Addr()) || peer.Addr().IsUnspecified() // which is the machine itself
	}
	return slices.Contains(p.KernelPorts, local.Port())
}

var defaultPolicy Policy

func (h *Host) policy() *Policy {
	if h.Simulated() || h.Machine.Policy == nil {
		return &defaultPolicy
	}
	return h.Machine.Policy()
}

// SharesAddrs reports whether package net lists the kernel's interfaces instead of the host's.
func (h *Host) SharesAddrs() bool { return h.policy().SharesAddrs }

// Resolves reports whether package net passes its lookups to the host.
func (h *Host) Resolves() bool { return !h.policy().KernelResolves }
