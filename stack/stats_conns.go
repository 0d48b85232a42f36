package stack

import (
	"math"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// Listeners returns the entries of Stats.Conns for the TCP sockets that listen and the datagram sockets that have no peer.
// Connections add nothing to its cost.
func (h *Host) Listeners() []ConnStats {
	list := []ConnStats{}
	for _, c := range h.allCores() {
		list = appendConns(list, c, &c.sockets.unconnected, func(s *socket, step []ConnStats) []ConnStats {
			if s.network.Stream() && !s.listening() {
				return step
			}
			return s.appendOpen(step)
		})
	}
	return list
}

// appendConns appends what add appends for each member of a roster of h. The caller does not hold the turn. The list
// grows between the steps, because copying a long one takes milliseconds.
func appendConns[T any](list []ConnStats, h *Host, r *roster.List[T], add func(*T, []ConnStats) []ConnStats) []ConnStats {
	var step []ConnStats
	visitInSteps(h, r, func(v *T) { step = add(v, step) }, func() { list, step = append(list, step...), step[:0] })
	return list
}

func (s *socket) appendOpen(list []ConnStats) []ConnStats {
	if s.isCopy() {
		return list
	}
	return append(list, s.stats())
}

// appendUnowned appends a core's part of Stats.Unowned. The caller does not hold the turn.
func (h *Host) appendUnowned(list []ConnStats) []ConnStats {
	list = appendConns(list, h, &h.flows.toAccept, func(f *flow, step []ConnStats) []ConnStats {
		return (&socket{h: h, network: api.TCP, flow: f}).appendUnlessOver(step)
	})
	list = appendConns(list, h, &h.memory.endpoints.active, func(c *endpointConn, step []ConnStats) []ConnStats {
		if c.s != nil || c.ep.EndpointState() == tcp.StateSynRecv {
			return step
		}
		return (&socket{h: h, network: api.TCP, ep: c.ep}).appendUnlessOver(step)
	})
	list = appendConns(list, h, &h.sockets.unconnected, (*socket).appendRequests)
	return appendConns(list, h, &h.peers.closing, (*socket).appendUnlessOver)
}

func (s *socket) appendUnlessOver(list []ConnStats) []ConnStats {
	if isOver(s.state()) {
		return list
	}
	return append(list, s.stats())
}

// appendRequests appends the connections that wait for the accept of an interceptor.
func (s *socket) appendRequests(list []ConnStats) []ConnStats {
	if s.interceptor == nil || !s.network.Stream() {
		return list
	}
	for _, r := range s.interceptor.waiting {
		list = append(list, ConnStats{Core: s.Core(), Network: s.network.String(), Local: r.local, Peer: r.peer, State: tcp.StateSynRecv.String()})
	}
	return list
}

func (s *socket) stats() ConnStats {
	c := ConnStats{Socket: s.number, Core: s.Core(), Network: s.network.String()}
	c.Local, c.Peer = s.addresses()
	c.RecvQueue = s.unread()
	for op := range s.writes.All() {
		if op.Batch == nil {
			c.WritePending += opbuf.Len(op.Bufs) - op.N
			continue
		}
		for _, m := range op.Batch[op.N:] { // here N counts datagrams
			c.WritePending += opbuf.Len(m.Buffers)
		}
	}
	if !s.network.Stream() {
		return c
	}
	if c.State = s.state().String(); s.flow != nil {
		s.flow.addStats(&c)
		return c
	}
	if t, ok := s.ep.(*tcp.Endpoint); ok && !s.listening() {
		c.SendQueue = s.h.sentBy(t)
	}
	if name, err := s.option(api.Congestion("")); err == nil {
		c.Congestion = string(name.(api.Congestion))
	}
	if s.request != nil {
		c.State = tcp.StateSynRecv.String()
	}
	var info tcpip.TCPInfoOption
	if err := s.ep.GetSockOpt(&info); err == nil {
		c.RTT, c.RTTVar, c.RTO = info.RTT, info.RTTVar, info.RTO
		c.Cwnd = int(info.SndCwnd)
		if info.SndSsthresh < math.MaxInt32 { // above: slow start has no threshold yet
			c.Ssthresh = int(info.SndSsthresh)
		}
	}
	if st, ok := s.ep.Stats().(*tcp.Stats); ok {
		c.SegmentsIn, c.SegmentsOut = st.SegmentsReceived.Value(), st.SegmentsSent.Value()
		c.Retransmits, c.Timeouts = st.SendErrors.Retransmits.Value(), st.SendErrors.Timeouts.Value()
		c.QueueDropped = st.ReceiveErrors.SegmentQueueDropped.Value()
	}
	return c
}

func (f *flow) addStats(c *ConnStats) {
	st := f.Stats()
	c.SendQueue, c.RTT, c.RTTVar, c.RTO, c.Cwnd = f.Unacked(), st.SRTT, st.RTTVar, st.RTO, st.Window/st.MSS
	if st.Threshold != congestion.NoThreshold {
		c.Ssthresh = st.Threshold / st.MSS
	}
	c.SegmentsIn, c.SegmentsOut = st.SegmentsIn+uint64(f.handshakeIn), st.SegmentsOut+uint64(f.handshakeOut)
	c.Retransmits, c.Timeouts, c.QueueDropped = st.Retransmits, st.Timeouts, st.Dropped
	c.Congestion, c.Phase, c.MinRTT, c.ReorderWindow = st.Congestion, st.Phase, st.MinRTT, st.ReorderWindow
	c.InFlight, c.PeerWindow, c.PacingRate, c.DeliveryRate = st.InFlight, st.PeerWindow, st.Rate, st.DeliveryRate
}
