package stack

import "gvisor.dev/gvisor/pkg/tcpip"

// TCPStats are the totals of all connections since the host was created. A GSO packet counts as
// one segment.
type TCPStats struct {
	// Implementation is the TCP that gets new connections: [TCPRingtail] or [TCPGVisor]. On rdma:
	// it is "rdma".
	Implementation string `json:"implementation"`

	ActiveOpens    uint64 `json:"active_opens"`
	PassiveOpens   uint64 `json:"passive_opens"`
	FailedOpens    uint64 `json:"failed_opens"`
	Resets         uint64 `json:"resets"`
	SegmentsIn     uint64 `json:"segments_in"`
	SegmentsOut    uint64 `json:"segments_out"`
	Retransmits    uint64 `json:"retransmits"`
	FastRecoveries uint64 `json:"fast_recoveries"`
	Timeouts       uint64 `json:"timeouts"`
	// KernelOpens counts the connections of remote clients that the kernel has accepted for the listeners of
	// a host on the kernel's addresses. PassiveOpens counts those that the host has accepted.
	KernelOpens uint64 `json:"kernel_opens"`
	// Forgotten counts the connections of the net API that the program has dropped without Close, and
	// that the garbage collector has closed. Only the hosts of package ringtail set it.
	Forgotten uint64 `json:"forgotten"`
	// TailProbes counts tail loss probes (RFC 8985), and Undone counts loss recoveries that turned
	// out to be spurious.
	TailProbes uint64 `json:"tail_probes"`
	Undone     uint64 `json:"undone"`
	// SilentSenders counts how often the host restarted a sender that had data to send but no
	// running timer, which is a bug in gVisor.
	SilentSenders uint64 `json:"silent_senders"`
	BadSegments   uint64 `json:"bad_segments"`
	BadChecksums  uint64 `json:"bad_checksums"`
	// AcceptQueueFull counts SYNs, and last acknowledgements of handshakes, that were dropped
	// because the backlog of the listener was full. The peer sends again.
	AcceptQueueFull uint64 `json:"accept_queue_full"`
	// CookiesSent counts SYN-ACKs with a SYN cookie, which a listener sends while it has no room
	// for another half-open connection. CookiesAccepted counts the connections that cookies have
	// opened.
	CookiesSent     uint64 `json:"cookies_sent"`
	CookiesAccepted uint64 `json:"cookies_accepted"`
	// HalfOpenEvicted counts half-open connections that a crowded listener gave up before their
	// timeout.
	HalfOpenEvicted uint64 `json:"half_open_evicted"`
	// ShortTimeWaits counts connections that were removed early because of
	// Limits.TimeWait.
	ShortTimeWaits uint64 `json:"short_time_waits"`
	// Shrunk counts connections whose buffers were reduced: see Limits.Memory.
	Shrunk uint64 `json:"shrunk"`
}

// IPStats count packets of both families.
type IPStats struct {
	PacketsIn  uint64 `json:"packets_in"`
	PacketsOut uint64 `json:"packets_out"`
	Delivered  uint64 `json:"delivered"`
	Malformed  uint64 `json:"malformed"` // also ARP, ICMP, IGMP and reassembled datagrams
	OutErrors  uint64 `json:"out_errors"`
	// OtherAddress counts packets to an address that the host does not have, or to a group
	// that it has not joined. Every shared link has some.
	OtherAddress uint64 `json:"other_address"`
	// BadSource counts packets from a broadcast, multicast or loopback address, or from one
	// of the host's own.
	BadSource uint64 `json:"bad_source"`
	// UnknownProtocol counts frames of a VLAN or of another EtherType than ARP and IP, and
	// packets of an IP protocol that the host lacks.
	UnknownProtocol uint64 `json:"unknown_protocol"`
	// NotForwarded counts packets that a host with Config.Forward could not send on, such
	// as those without a route.
	NotForwarded uint64 `json:"not_forwarded"`
	// SocketDrops counts packets that a TCP or ICMP socket dropped for a reason without a
	// counter of its own, most often because its queue was full.
	SocketDrops uint64 `json:"socket_drops"`
}

// UDPStats count datagrams.
type UDPStats struct {
	In          uint64 `json:"in"`
	Out         uint64 `json:"out"`
	UnknownPort uint64 `json:"unknown_port"`
	BufferFull  uint64 `json:"buffer_full"`
}

// clampedSub returns a - b, or 0 if b is larger. That happens if another goroutine has incremented
// the counter b, but not yet the counter a.
func clampedSub(a, b uint64) uint64 { return a - min(a, b) }

func sumCounters(counters ...*tcpip.StatCounter) (n uint64) {
	for _, c := range counters {
		n += c.Value()
	}
	return n
}

func sumCounterMap(m *tcpip.IntegralStatCounterMap) (n uint64) {
	for _, key := range m.Keys() {
		c, _ := m.Get(key)
		n += c.Value()
	}
	return n
}

func (e *engine) protocolStats(s *Stats) {
	st := e.st.Stats()
	t := &st.TCP
	_, short := e.clock.TimeWaits()
	full := t.ListenOverflowSynDrop.Value() + t.ListenOverflowAckDrop.Value()
	own := e.flows.Stats()
	gvisor := e.endpoints.Stats()
	s.TCP = TCPStats{
		Implementation:  TCPGVisor,
		AcceptQueueFull: own.Opens.Overflows + full,
		ShortTimeWaits:  short,
		Shrunk:          own.Shrunk + gvisor.Shrunk,
		ActiveOpens:     own.Opens.Active + t.ActiveConnectionOpenings.Value(),
		PassiveOpens:    own.Opens.Passive + t.PassiveConnectionOpenings.Value(),
		FailedOpens:     own.Opens.Failed + t.FailedConnectionAttempts.Value(),
		Resets:          own.Resets + t.ResetsReceived.Value(),
		SegmentsIn:      own.SegmentsIn + t.ValidSegmentsReceived.Value(),
		SegmentsOut:     own.SegmentsOut + t.SegmentsSent.Value(),
		Retransmits:     own.Retransmits + t.Retransmits.Value(),
		FastRecoveries:  own.Recoveries + sumCounters(t.FastRecovery, t.SACKRecovery),
		Timeouts:        own.Timeouts + t.Timeouts.Value(),
		TailProbes:      own.TailProbes,
		Undone:          own.Undone,
		CookiesSent:     own.Opens.CookiesSent + t.ListenOverflowSynCookieSent.Value(),
		HalfOpenEvicted: own.Opens.Evicted,
		CookiesAccepted: own.Opens.CookiesAccepted + t.ListenOverflowSynCookieRcvd.Value(),
		SilentSenders:   gvisor.Restarted,
		BadSegments:     t.InvalidSegmentsReceived.Value(),
		BadChecksums:    t.ChecksumErrors.Value(),
	}
	if e.datapath.ownTCP {
		s.TCP.Implementation = TCPRingtail
	}
	s.IP = IPStats{
		PacketsIn:  own.PacketsIn + st.IP.PacketsReceived.Value(),
		PacketsOut: own.PacketsOut + st.IP.PacketsSent.Value(),
		Delivered:  own.PacketsIn + st.IP.PacketsDelivered.Value(),
		Malformed: sumCounters(st.IP.MalformedPacketsReceived, st.ARP.MalformedPacketsReceived, st.IGMP.PacketsReceived.Invalid,
			st.IGMP.PacketsReceived.ChecksumErrors, st.ICMP.V4.PacketsReceived.Invalid, st.ICMP.V6.PacketsReceived.Invalid,
			st.NICs.MalformedL4RcvdPackets, st.UDP.MalformedPacketsReceived, st.UDP.ChecksumErrors),
		OtherAddress:    st.IP.InvalidDestinationAddressesReceived.Value(),
		BadSource:       st.IP.InvalidSourceAddressesReceived.Value(),
		UnknownProtocol: sumCounterMap(st.NICs.UnknownL3ProtocolRcvdPacketCounts) + sumCounterMap(st.NICs.UnknownL4ProtocolRcvdPacketCounts),
		NotForwarded:    st.IP.Forwarding.Errors.Value(),
		OutErrors:       st.IP.OutgoingPacketErrors.Value(),
		SocketDrops:     own.Dropped + clampedSub(st.DroppedPackets.Value(), full+t.ListenOverflowInvalidSynCookieRcvd.Value()),
	}
	s.UDP = UDPStats{
		In:          st.UDP.PacketsReceived.Value(),
		Out:         st.UDP.PacketsSent.Value(),
		UnknownPort: st.UDP.UnknownPortErrors.Value(),
		BufferFull:  st.UDP.ReceiveBufferErrors.Value(),
	}
}
