package stack

import (
	"fmt"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/netconf"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A link is the data path of an interface on one core: the device, and the bridge through which the turn receives and
// sends. Host.net has the interface's addresses and routes.
type link struct {
	id     tcpip.NICID
	name   string
	dev    hal.Device
	bridge *bridge.Bridge
	failed error // guarded by the turn
}

// mergeLimit is the longest packet, in bytes, into which received segments are merged;
// it gets one acknowledgement. gVisor's memory for a packet is a power of two, and all
// of it counts against the socket's buffer. 22 segments of 1448 bytes almost fill 32 KiB.
const mergeLimit = 32 << 10

// addLink creates the bridge of the next interface.
func (h *Host) addLink(cfg Config, i Interface) (netconf.Link, error) {
	merge := mergeLimit
	if h.flows.on {
		merge = 0 // gVisor gets no payload
	}
	opt := bridge.Options{
		MTU: i.MTU, Backlog: cfg.Limits.Backlog, Merge: merge, Settle: h.settleTCP, Serial: h.bypassesIP && !h.inspected,
		Warn: h.log.Warn, Admit: h.admit, Reasons: []string{dropClosed, dropConnections, dropUnresolved, dropNotIntercepted, dropInterceptFull},
	}
	if index := len(h.links); h.core != nil {
		opt.Share = func(p *offload.Headers, chain []hal.Frame) bool { return h.shareFrame(index, p, chain) }
		opt.Reasons = append(opt.Reasons, dropInboxFull)
	}
	br, err := bridge.New(i.Device, opt)
	if err != nil {
		return netconf.Link{}, err
	}
	if h.flows.on {
		br.SetFlows(&h.flows)
	}
	if h.bypassesIP {
		br.SetDatagramReads(&h.datagrams)
	}
	br.CountFragments(h.st)
	h.udpGSO = h.udpGSO || i.Device.Info().TxOffloads&hal.USO != 0
	id := tcpip.NICID(gv.Loopback + 1 + len(h.links))
	h.links = append(h.links, &link{id: id, name: i.Name, dev: i.Device, bridge: br})
	if cfg.Foreign {
		return netconf.Link{Bridge: br, Endpoint: foreignBridge{br, h}}, nil
	}
	return netconf.Link{Bridge: br}, nil
}

// linkOf returns the link of an interface, or nil.
func (h *Host) linkOf(id tcpip.NICID) *link {
	for _, i := range h.links {
		if i.id == id {
			return i
		}
	}
	return nil
}

// bridgeOf returns the bridge of an interface, or nil if it has no working device.
func (h *Host) bridgeOf(id tcpip.NICID) *bridge.Bridge {
	if i := h.linkOf(id); i != nil && i.failed == nil {
		return i.bridge
	}
	return nil
}

// fail records and logs that a device has failed. The host does not use the device again,
// and connections over it will time out. If no device is left, fail ends all connections at
// once. fail also closes the device: frames that it still holds are not received any more,
// and its descriptor would wake the sleeper for ever.
func (h *Host) fail(i *link, err error) {
	if i.failed != nil {
		return
	}
	if h.core != nil {
		err = i.shared().firstError(err)
	}
	i.failed = err
	h.net.Fail(i.id, err)
	h.onOtherCores(func(c *Host) { c.fail(c.linkOf(i.id), err) })
	h.routeCache.InvalidateNeighbors()
	if closing := i.dev.Close(); closing != nil {
		h.log.Warn("failed device", "host", h.name, "interface", i.name, "err", closing)
	}
	if !h.isSecondary() {
		h.log.Error("device failed", "host", h.name, "interface", i.name, "err", err)
	}
	if !slices.ContainsFunc(h.links, func(i *link) bool { return i.failed == nil }) {
		h.down = fmt.Errorf("%w: %w", syscall.ENETDOWN, err) // drivers' errors name the device
		h.abort(h.down)
	}
}

// admit checks a received packet against the host's limits. The bridge calls it for every
// packet that is meant for gVisor. If it returns a reason, the bridge drops the packet and counts
// it under that.
func (h *Host) admit(p *offload.Headers) (drop string) {
	if p.Version == 0 {
		return "" // ARP resolves next hops and needs none
	}
	if h.closing && !isDiscovery(p) {
		return dropClosed // replies would keep the devices busy, and Close waits until they are idle
	}
	h.limitArriving(p)
	isSYN := p.Proto == uint8(header.TCPProtocolNumber) && p.TCPFlags&(flagSYN|flagACK) == flagSYN
	if isSYN && !p.Fragment && !h.mayOpen(p.Src) && !h.net.IsForwarded(p.Dst) {
		return dropConnections
	}
	// A reply would need a next hop. Neighbour discovery is always admitted,
	// because it resolves next hops.
	if !isDiscovery(p) && !h.net.MayResolve(p.Src) {
		return dropUnresolved
	}
	return ""
}

// isDiscovery reports whether p is a message of RFC 4861.
func isDiscovery(p *offload.Headers) bool {
	return p.Version == 6 && p.Proto == uint8(header.ICMPv6ProtocolNumber) && !p.Fragment &&
		p.ICMPType >= uint8(header.ICMPv6RouterSolicit) && p.ICMPType <= uint8(header.ICMPv6RedirectMsg)
}

// The drop reasons of admit.
const (
	dropClosed      = "closed"
	dropConnections = "connection-limit"
	dropUnresolved  = "unresolved-next-hops"
)

const (
	flagSYN = uint8(header.TCPFlagSyn)
	flagACK = uint8(header.TCPFlagAck)
)

// linkStats returns the statistics of an interface, without its neighbours. The caller holds the turn.
func (h *Host) linkStats(i *link) InterfaceStats {
	info, st, conf := i.dev.Info(), hal.StatsOf(i.dev), h.net.Stats(i.id)
	s := InterfaceStats{
		Name: i.name, Addrs: conf.Addrs, Driver: info.Driver, Mode: info.Mode, MAC: info.MAC.String(),
		MTU: int(i.bridge.MTU()), Link: info.Link.String(),
		RxPackets: st.RxPackets, RxBytes: st.RxBytes, TxPackets: st.TxPackets, TxBytes: st.TxBytes, RxBlank: st.RxBlank,
		Drops: i.bridge.Drops(), Backlog: i.bridge.Backlog(), Peers: st.Peers, DHCP: (*DHCPStats)(conf.DHCP),
	}
	for reason, n := range st.Drops {
		s.Drops[reason] += n
	}
	if i.failed != nil {
		s.Failure = i.failed.Error()
	}
	return s
}
