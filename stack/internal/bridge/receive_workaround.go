package bridge

import (
	"math"

	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// This file keeps packets away from the bugs of gVisor's IP layer.

// isHarmful reports whether a packet must be dropped as malformed, although gVisor would accept it.
func (in *gvisorInput) isHarmful(h *offload.Headers, first []byte) bool {
	if !h.Fragment {
		return hasLongHeaders(h)
	}
	return hasLongHeaders(h) || isFragmentWithoutAllHeaders(h, first) || in.mayBeOversized(h, first) || isFragmentedQuery(h, first)
}

// hasLongHeaders reports whether a packet has more than 1,280 bytes of IPv6 headers. RFC 8504, section
// 5.3, allows such a limit, and gVisor panics when it forwards such a packet.
//
// Upstream cause (network/ipv6/ipv6.go): handleForwardingError does not expect the
// ErrMalformedHeader of calculateNetworkMTU. Proposed fix: Count unknown errors.
func hasLongHeaders(h *offload.Headers) bool {
	end := h.L4
	if h.Proto == uint8(header.IPv6NoNextHeaderIdentifier) && h.Version == 6 && !h.Fragment {
		end = h.Total // gVisor takes the payload for a part of the headers
	}
	return end-h.L3 > header.IPv6MinimumMTU
}

// mayBeOversized reports whether an IPv4 fragment can make its packet longer than 65,535 bytes.
//
// The options of the first fragment count too, so the exact length is known only after reassembly,
// where package iplayer checks it. A stack without that check gets no first fragment with options.
func (in *gvisorInput) mayBeOversized(h *offload.Headers, first []byte) bool {
	if h.Version != 4 {
		return false
	}
	offset := int(header.IPv4(first[h.L3:]).FragmentOffset())
	if offset == 0 {
		return in.ip == nil && !hasBasicHeaders(h)
	}
	return header.IPv4MinimumSize+offset+h.Total-h.L4 > math.MaxUint16
}

// trimAndRewrite changes the copy of a packet where gVisor would process it wrongly. It removes the
// bytes that have followed the packet in its frame, and rewrites some control messages for this host.
//
// Upstream cause (header/parse/parse.go): IPv6 cuts the payload to a length that includes the
// extension headers, so it keeps as many bytes of a trailer. Upstream has fixed that in
// v0.0.0-20261203234649-79e94b173005.
func (in *gvisorInput) trimAndRewrite(h *offload.Headers, v *buffer.View) {
	if h.Version == 0 {
		return
	}
	v.CapLength(h.Total)
	switch {
	case h.ICMPType == uint8(header.ICMPv4DstUnreachable) && !in.isForOtherHost(h):
		assumeMTU(h, v.AsSlice())
	case mayBeQuery(h) && !in.isForOtherHost(h):
		removeSources(h, v.AsSlice())
		addRouterAlert(h, v)
	}
}
