package bridge

import (
	"math"

	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// This file keeps packets away from the bugs of gVisor's IP layer.

// isHarmful reports whether a packet must be dropped as malformed, although gVisor would accept it.
func (in *gvisorInput) isHarmful(h *offload.Headers, first []byte) bool {
	if !h.Fragment {
		return false
	}
	return isFragmentWithoutAllHeaders(h, first) || in.mayBeOversized(h, first)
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
