package bridge

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// forwarding holds how packets are received while gVisor forwards. Every packet must then fit
// the next link and have a complete checksum. So segments are not merged, and GSO packets are cut
// into their segments.
type forwarding struct {
	forwards bool
	isLocal  func(netip.Addr) bool // packets to these addresses stay whole
}

// SetForwarding sets whether gVisor forwards. isLocal reports the addresses whose packets it
// never forwards. Nil means that there may be none, since packet filters can change addresses. The
// caller is the goroutine that calls Receive.
func (br *Bridge) SetForwarding(on bool, isLocal func(netip.Addr) bool) {
	br.rx.forwarding = forwarding{on, isLocal}
}

// merges reports whether TCP segments are merged.
func (r *receiver) merges() bool { return r.merge.Limit > 0 && !r.forwards }

// needsSegmentation reports whether a packet may be forwarded, and is a GSO packet or has a partial
// checksum.
func (r *receiver) needsSegmentation(h *offload.Headers, m *hal.Meta) bool {
	return (m.GSO != hal.GSONone || m.NeedsCsum) && r.mayForward(h)
}

// mayForward reports whether gVisor may forward a packet.
func (r *receiver) mayForward(h *offload.Headers) bool {
	return r.forwards && (r.isLocal == nil || !r.isLocal(h.Dst))
}
