package ringtailtest

import (
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
)

// This file follows the messages of each flow from their sender to their receiver.

// A stream has the messages of one flow that are on their way.
type stream struct {
	client  *client
	reverse *stream // nil until the other side sends
	isReply bool    // the other side has sent first, and so is the client

	datagrams []*message // the oldest first

	ordered       []*message // those of TCP, the oldest first
	sent, arrived uint32     // the next sequence number of the sender, and that of the receiver
	isFull        bool       // the receiver has a zero window
	isReset       bool       // a reset of the link has ended the receiver's connection
}

func (t *trace) streamOf(f flow) *stream {
	s := t.streams[f]
	if s != nil {
		return s
	}
	s = &stream{reverse: t.streams[f.reverse()]}
	t.streams[f] = s
	if s.reverse != nil {
		s.client, s.isReply, s.reverse.reverse = s.reverse.client, true, s
		return s
	}
	key := flow{from: f.from, toPort: f.toPort, proto: f.proto}
	if t.clients[key] == nil {
		t.clients[key] = &client{kinds: map[uint32]kindCount{}}
	}
	s.client = t.clients[key]
	return s
}

// newMessage records a message without data.
func (t *trace) newMessage(s *stream, h header, now time.Time) *message {
	t.total.messages++
	m := s.client.add(message{header: h, stream: s, at: now, number: t.total.messages, actions: t.total.actions, isKept: t.keepsAll})
	if t.keepsAll {
		t.all = append(t.all, m)
	}
	return m
}

// watchSegment records one step of a segment that TCP delivers reliably.
func (t *trace) watchSegment(at step, s *stream, p *packet, now time.Time, fate *wrap.Fate, harm harm) {
	isResent := at == atSender && !t.sendSegment(s, p, now)
	m := s.findSegment(p)
	if m == nil {
		return
	}
	if at == atReceiver && s.isReset && harm == 0 {
		harm = lostToReset
	}
	if at == inStall {
		t.noteHeld(m, fate.At)
	}
	m.due, m.harms, m.isResent = fate.At, m.harms|harm, m.isResent || isResent
	if harm != 0 || isResent || at == inStall {
		t.noteStall(m, now)
		return
	}
	m.noteCut(int(int32(p.first - m.first))) // a test may fail before the later part arrives
	if at == atReceiver && !isAfter(p.first, s.arrived) {
		s.reach(p.end, fate.At)
	}
}

// noteHeld records that a stall of the link holds a packet of m.
func (t *trace) noteHeld(m *message, until time.Time) {
	if t.resumed = until; m.heldUntil.IsZero() || until.Before(m.heldUntil) {
		m.heldUntil = until
	}
}

// sendSegment records a segment that leaves its stack, and reports whether it has anything new.
func (t *trace) sendSegment(s *stream, p *packet, now time.Time) (isNew bool) {
	if r := s.reverse; r != nil && p.flags&ack != 0 && !isAfter(p.acked, r.sent) {
		r.reach(p.acked, now) // data behind a gap arrives only now
		r.isFull = p.window == 0
	}
	if p.flags&syn != 0 && p.end != s.sent { // a new connection, perhaps on the ports of an old one
		s.ordered, s.sent, s.arrived, s.isReset = s.ordered[:0], p.first, p.first, false
	}
	if p.isBareACK() || !isAfter(p.end, s.sent) {
		return false
	}
	m := s.client.newest
	if m == nil || m.stream != s || !m.isOrdered() || !m.at.Equal(now) || !m.arrived.IsZero() {
		m = t.newMessage(s, header{flow: p.flow, first: s.sent}, now)
		s.ordered = append(s.ordered, m)
	}
	m.keep(p.data[min(max(int(int32(s.sent-p.first)), 0), len(p.data)):])
	m.flags |= p.flags
	m.end, s.sent = p.end, p.end
	return true
}

// findSegment returns the first message in a segment that hasn't arrived yet, or nil.
func (s *stream) findSegment(p *packet) *message {
	i, _ := slices.BinarySearchFunc(s.ordered, p.first+1, func(m *message, seq uint32) int { return int(int32(m.end - seq)) })
	if i == len(s.ordered) || p.isBareACK() || !isAfter(p.end, s.ordered[i].first) {
		return nil
	}
	return s.ordered[i]
}

// reach notes that the receiver has all data before a sequence number.
func (s *stream) reach(seq uint32, now time.Time) {
	if isAfter(seq, s.arrived) {
		s.arrived = seq
	}
	n := 0
	for ; n < len(s.ordered) && !isAfter(s.ordered[n].end, s.arrived); n++ {
		s.ordered[n].arrived = now
	}
	s.ordered = slices.Delete(s.ordered, 0, n)
}

// maxDatagrams is how many datagrams of a flow the trace follows at once. Those for a closed host
// would otherwise pile up.
const maxDatagrams = 128

// watchDatagram records one step of a packet that nobody retransmits.
func (t *trace) watchDatagram(at step, s *stream, p *packet, now time.Time, fate *wrap.Fate, harm harm) {
	if at == atSender {
		if len(s.datagrams) == maxDatagrams {
			oldest := s.datagrams[0]
			oldest.isForgotten = !oldest.due.Before(now) // or else it is overdue, and will never arrive
			s.datagrams = slices.Delete(s.datagrams, 0, 1)
		}
		m := t.newMessage(s, p.header, now)
		m.keep(p.data)
		s.datagrams = append(s.datagrams, m)
	}
	i := s.findDatagram(p, now)
	if i < 0 {
		return
	}
	m := s.datagrams[i]
	if at == inStall {
		t.noteHeld(m, fate.At)
	}
	switch {
	case harm != 0 && m.isDuplicated:
		m.isDuplicated = false // its twin is left
	case harm != 0:
		m.harms = harm
	default:
		m.due, m.isDuplicated, m.isReordered = fate.At, m.isDuplicated || fate.Twice, m.isReordered || fate.Late
		if at == atReceiver {
			m.arrived = fate.At
			s.isReset = s.isReset || m.isForged && m.first == s.arrived // RFC 5961, section 3.2
		}
	}
	if m.harms != 0 || m.isDuplicated || m.isReordered || at == inStall {
		t.noteStall(m, now)
	}
	if m.harms != 0 || !m.arrived.IsZero() {
		s.datagrams = slices.Delete(s.datagrams, i, i+1)
	}
}

// findDatagram returns the index of the datagram that takes its next step now, or -1. Of equal ones,
// that is the newest that is due, because older ones went to a closed host. If none is due, SetFaults
// has shortened a delay, so it is the oldest.
func (s *stream) findDatagram(p *packet, now time.Time) (found int) {
	found = -1
	for i, m := range slices.Backward(s.datagrams) {
		if m.first == p.first && m.flags == p.flags {
			if found = i; !m.due.After(now) {
				break
			}
		}
	}
	return found
}
