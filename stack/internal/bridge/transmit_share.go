package bridge

import "gvisor.dev/gvisor/pkg/tcpip/stack"

// This file shares a full device between the host's own packets and the packets whose rate others
// decide.
//
// The host's own senders wait while the device is full. Nothing slows down a peer that floods the
// host with SYNs or pings, or whose packets the host forwards. In the backlog, the resulting
// packets would keep it from ever being empty, and every connection would wait for that. They wait
// in two shares instead. A share uses the room that the host leaves in the device, and earns a
// place in the backlog in proportion to the bytes that the host sends. A share serves its
// peers, or pairs of addresses, in turn. When it is full, it drops the oldest packet of the one
// that has queued the most.
//
// A flood therefore delays a segment of an established connection by no more than the time that the
// link needs to send the device's own queue plus 16 KiB. What it does to new clients depends on its
// source:
//
//   - During a flood from one address they still connect, although one in 24 has to repeat its SYN.
//   - During a flood from forged addresses, and for half a second afterwards, their SYN-ACKs
//     compete with those for the flood. ARP and neighbor discovery replies don't compete with other
//     replies.

// A share is a queue of packets that is entitled to a part of a full device.
type share struct {
	fairQueue
	divisor int64  // the share earns one byte for every divisor bytes of the host's own packets
	reason  string // the name under which the share's drops are counted
	credit  int64  // bytes that may join the backlog; the last packet may overdraw it
}

// The shares of a transmitter.
const (
	// shareUnpaced holds forwarded packets, the packets of cores without a device queue, and pure
	// ACKs. It gets as many bytes as the host's own packets.
	shareUnpaced = iota

	// shareReplies holds the packets that any stranger can provoke: SYN-ACKs, resets for unknown
	// connections, ICMP replies and errors, and ARP replies.
	shareReplies

	shares
)

const (
	// repliesDivisor gives replies one byte for every eight bytes of the host's own packets, and
	// an eighth of Options.Backlog as memory.
	repliesDivisor = 8

	// burstCredit is how many bytes of credit a share can save while it is empty. Without a flood,
	// that suffices to keep all packets in the order in which they were written.
	burstCredit = 8 << 10
)

func (t *transmitter) initShares() {
	t.shares[shareUnpaced] = share{divisor: 1, reason: DropBacklogFull, credit: burstCredit}
	t.shares[shareReplies] = share{divisor: repliesDivisor, reason: DropReplies, credit: burstCredit}
}

// hasShared reports whether packets wait in a share.
func (t *transmitter) hasShared() bool {
	return t.shares[shareUnpaced].packets+t.shares[shareReplies].packets > 0
}

// HasShared reports whether packets wait that [Bridge.FlushOwn] does not send.
func (t *transmitter) HasShared() bool {
	t.mu.Lock()
	waiting := t.hasShared()
	t.mu.Unlock()
	return waiting
}

// enqueueShared adds a packet to a bucket of a share, and drops packets if the share is full.
func (t *transmitter) enqueueShared(pkt *stack.PacketBuffer, c class) {
	t.earnCredit() // while the share is still empty, so that the credit is capped
	s := &t.shares[c.share]
	s.push(c.bucket, pkt.IncRef(), t.now())
	t.spendCredit()

	limit := t.limit - t.bytes
	if c.share == shareReplies {
		limit = t.limit / repliesDivisor
	}
	t.drops.addMany(s.reason, s.trim(limit))
}

// earnCredit credits the shares for the bytes that the host has sent since the last call.
func (t *transmitter) earnCredit() {
	for i := range t.shares {
		s := &t.shares[i]
		s.credit += t.ownBytes / s.divisor
		if s.packets == 0 {
			s.credit = min(s.credit, burstCredit)
		}
	}
	t.ownBytes = 0
}

// spendCredit moves packets from the shares to the backlog, as far as their credit allows.
func (t *transmitter) spendCredit() {
	if !t.hasShared() {
		return
	}
	t.earnCredit()
	t.expireShared()
	for i := range t.shares {
		s := &t.shares[i]
		for s.packets > 0 && s.credit > 0 {
			pkt := s.pop()
			s.credit -= int64(pkt.Size())
			t.appendBacklog(pkt)
		}
	}
}

// expireShared drops the packets that have waited too long. A closing host keeps its unpaced
// packets, because the resets of other cores are among them.
func (t *transmitter) expireShared() {
	now := t.now()
	for i := range t.shares {
		s := &t.shares[i]
		if s.packets == 0 || (t.closing && i == shareUnpaced) {
			continue
		}
		t.drops.addMany(s.reason, s.expire(now))
	}
}

// flushShared fills the room that the host has left in the device with packets of the shares.
func (t *transmitter) flushShared() {
	if t.waiting() || !t.hasShared() {
		return
	}
	t.earnCredit()
	t.expireShared()
	unpaced, replies := &t.shares[shareUnpaced], &t.shares[shareReplies]
	for t.hasShared() && t.err == nil {
		s := unpaced
		if unpaced.packets == 0 || (replies.packets > 0 && replies.credit > 0) {
			s = replies
		}
		sent := t.sendIfFree(s.front())
		if !sent {
			return
		}
		pkt := s.pop()
		if s.credit > 0 {
			s.credit -= int64(pkt.Size())
		}
		if s == unpaced && replies.packets > 0 {
			replies.credit += int64(pkt.Size()) / repliesDivisor // a busy router still answers ARP
		}
		pkt.DecRef()
	}
}

// sendIfFree moves a packet of a share into a frame, and returns false if the device has no room.
// Such a packet is never a GSO packet, so it is sent whole or not at all. sendIfFree also returns
// true if it has dropped the packet.
func (t *transmitter) sendIfFree(pkt *stack.PacketBuffer) bool {
	isValid := t.begin(pkt)
	if !isValid {
		return true
	}
	done := t.sendHead()
	if !done {
		t.discardHead()
	}
	return done
}

// renewCredit gives the shares their full credit. Call it when no packet waits for the device.
func (t *transmitter) renewCredit() {
	for i := range t.shares {
		t.shares[i].credit = burstCredit
	}
}
