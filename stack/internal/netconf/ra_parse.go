package netconf

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An advertisement is a valid router advertisement (RFC 4861, section 4.2).
type advertisement struct {
	header.NDPRouterAdvert
	router  netip.Addr         // link-local, without a zone
	options []header.NDPOption // those that gVisor has types for; the names of a search list are not checked
	mtu     int                // of the option that gVisor cannot read; 0: none
}

// parseAdvertisement checks a router advertisement as a host has to (RFC 4861, section 6.1.2). Its checksum has been
// verified, unless it has extension headers. So it refuses those, which routers do not send (RFC 7113, section 2).
func parseAdvertisement(h *offload.Headers, chain []hal.Frame) (a advertisement, ok bool) {
	const options = header.ICMPv6HeaderSize + header.NDPRAMinimumSize
	if h.Version != 6 || h.Proto != uint8(header.ICMPv6ProtocolNumber) || h.L4 != h.L3+header.IPv6MinimumSize || h.Total < h.L4+options ||
		chain[0].Data[h.L3+7] != header.NDPHopLimit || !h.Src.IsLinkLocalUnicast() || h.Src.Is4In6() {
		return a, false
	}
	icmp := header.ICMPv6(slices.Concat(offload.Frames(chain, nil)...)[h.L4:h.Total])
	a = advertisement{NDPRouterAdvert: icmp.MessageBody(), router: h.Src}
	for rest := icmp[options:]; len(rest) > 0; {
		if len(rest) < 8 || rest[1] == 0 || 8*int(rest[1]) > len(rest) {
			return a, false
		}
		o := rest[:8*int(rest[1])]
		switch rest = rest[len(o):]; {
		case o[0] == optionMTU && o[1] == 1:
			a.mtu = int(binary.BigEndian.Uint32(o[4:]))
		case o[0] == optionSearchList: // docs/upstream.md, "A search domain with a digit voids an advertisement"
			a.options = append(a.options, header.NDPDNSSearchList(o[2:]))
		default:
			one, _ := header.NDPOptions(o).Iter(false)
			if option, unknown, err := one.Next(); err != nil {
				return a, false
			} else if !unknown {
				a.options = append(a.options, option)
			}
		}
	}
	return a, icmp.Code() == 0
}

// Types of options.
const (
	optionPrefix      = 3
	optionMTU         = 5
	optionNameServers = 25
	optionSearchList  = 31
)

// isSolicitation reports whether a packet is a router solicitation from this link (RFC 4861, section 6.1.1). The answer
// does not depend on its options, so they are not read.
func isSolicitation(h *offload.Headers, frame []byte) bool {
	return h.ICMPType == uint8(header.ICMPv6RouterSolicit) && h.Version == 6 && h.Proto == uint8(header.ICMPv6ProtocolNumber) &&
		frame[h.L3+7] == header.NDPHopLimit
}
