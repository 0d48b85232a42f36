package dgram

import (
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
)

const (
	// maxSendBuffer caps the write buffer of a datagram socket, in bytes. The device's own queue
	// keeps the link busy, so more datagrams in front of that queue would only add latency.
	maxSendBuffer = 64 << 10

	// devicePollInterval is how often the host checks a device's queue for a blocked writer. The
	// device signals only when it stops being full.
	devicePollInterval = time.Millisecond

	// slowLinkWait is the wait for half a buffer from which a link counts as slow. Polling then
	// costs no throughput.
	slowLinkWait = 2 * devicePollInterval
)

// A sendBuffer limits how many bytes of a socket's datagrams wait to be sent.
//
// Packets have no owner once they are in frames, but they are sent in order. So the socket marks
// the end of the device's queue after each half of its buffer, and does not begin the next half
// until the packets before the previous mark are gone.
//
// Datagrams that a device has accepted count only if the program has asked for a small buffer, or
// if the link is slow. On a fast link, the device would run dry between two polls.
type sendBuffer struct {
	size     int // in bytes, at most maxSendBuffer
	unmarked int // bytes charged since the newest mark
	newest   sendMark
	previous sendMark

	mustCheck    bool  // the packets before the previous mark may still wait
	blocked      bool  // a check has failed, at blockedSince
	blockedSince int64 // in nanoseconds of the host's clock
	slowLink     bool  // the last half of the buffer was blocked for slowLinkWait
	listed       bool  // the socket is in Set.blocked
}

// A sendMark is a position in the transmit queue of an interface.
type sendMark struct {
	nic tcpip.NICID
	bridge.Mark
}

// charge counts a sent datagram with n bytes of payload, and reports whether the caller must now
// call markSent.
func (b *sendBuffer) charge(n int) bool {
	b.unmarked += n + overhead
	return b.unmarked >= b.size/2
}

// markSent ends a half of the send buffer. nic is the interface of the last datagram.
func (s *Socket) markSent(nic tcpip.NICID) {
	b := &s.sendBuffer
	b.previous = b.newest
	b.newest = sendMark{}
	b.unmarked = 0
	b.mustCheck = true
	if br := s.set.env.Link(nic); br != nil {
		b.newest = sendMark{nic, br.Mark(b.size < maxSendBuffer || b.slowLink)}
	}
}

// hasSendRoom reports whether the send buffer has room for another datagram.
func (s *Socket) hasSendRoom() bool {
	return !s.sendBuffer.mustCheck || s.checkSendRoom()
}

// checkSendRoom is the slow path of hasSendRoom.
func (s *Socket) checkSendRoom() bool {
	t, b := s.set, &s.sendBuffer
	stage := bridge.Sent
	if br := t.env.Link(b.previous.nic); br != nil {
		stage = br.StageOf(b.previous.Mark)
	}
	if stage == bridge.Sent {
		b.slowLink = b.blocked && t.clock.Present()-b.blockedSince >= int64(slowLinkWait)
		b.mustCheck, b.blocked = false, false
		return true
	}
	if !b.blocked {
		b.blocked, b.blockedSince = true, t.clock.Present()
	}
	if stage == bridge.InDevice {
		t.mustPoll = true
	}
	return false
}

// awaitsSendRoom reports whether a write has to wait. The socket is then served when there is room.
func (s *Socket) awaitsSendRoom() bool {
	if s.hasSendRoom() {
		return s.owner.AwaitsBacklog()
	}
	if !s.sendBuffer.listed {
		s.sendBuffer.listed = true
		s.set.blocked = append(s.set.blocked, s)
	}
	return true
}

// WakeWriters wakes the blocked sockets whose send buffer has room again. Call it at the end of
// every turn, after the devices were flushed.
func (t *Set) WakeWriters() {
	if len(t.blocked) > 0 {
		t.wakeBlocked()
	}
}

// wakeBlocked is the slow path of WakeWriters.
func (t *Set) wakeBlocked() {
	t.mustPoll = false
	t.blocked = slices.DeleteFunc(t.blocked, func(s *Socket) bool {
		if s.owner.HasWrites() && !s.hasSendRoom() {
			return false
		}
		s.sendBuffer.listed = false
		s.owner.Wake()
		return true
	})
	if !t.mustPoll {
		return
	}
	if t.pollTimer == nil {
		t.pollTimer = t.clock.AfterFunc(devicePollInterval, func() {}) // its turn calls WakeWriters
	} else {
		t.pollTimer.Reset(devicePollInterval)
	}
}
