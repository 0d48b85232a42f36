package gv

import (
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An IPv6 packet with IPv4-mapped addresses must not pass for an IPv4 packet.
func TestExactConversionsKeepMappedAddresses(t *testing.T) {
	for text, want := range map[string]tcpip.NetworkProtocolNumber{
		"10.0.0.1": header.IPv4ProtocolNumber, "::ffff:10.0.0.1": header.IPv6ProtocolNumber, "2001:db8::1": header.IPv6ProtocolNumber,
	} {
		ip := netip.MustParseAddr(text)
		if a := ExactAddress(ip); ExactIP(a) != ip || ProtocolOf(a) != want {
			t.Errorf("%s becomes %s of protocol %#x, want protocol %#x", ip, ExactIP(a), ProtocolOf(a), want)
		}
	}
}
