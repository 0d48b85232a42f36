package stack

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"github.com/ringtail-net/ringtail/stack/internal/settle"
)

// memory bounds the memory that TCP connections hold: Limits.Memory and Limits.MemoryPerPeer.
//
// A flow adds each change of its memory to the account of its peer, and takes the account's level before it receives or
// writes. So a limit costs idle connections nothing. Above half of a peer's bound, new windows are small. Above the bound
// the buffers are small: writes to the peer wait, and received bytes beyond the buffer are dropped, as by Linux, so the
// peer retransmits them. A window that was advertised is never taken back. If the host refused new connections instead, one
// client could lock out all others behind the same address.
//
// The struct is used under the lock of the turn only.
type memory struct {
	accounts
	small     roster.List[flow] // the flows with a level above 0
	shrunk    uint64            // how many connections have got small buffers since the host was made
	reviewing bool              // a review is under way, or its timer is armed
	meter     *settle.Meter     // nil: the memory of gVisor's connections is estimated
	endpoints endpointConns
}

// reviewInterval is the time between reviews while connections have small buffers.
const reviewInterval = time.Second

// countMemory follows each change of the flow's buffers.
func (f *flow) countMemory() { f.fs.h.memory.set(&f.share, f.Memory()) }

// followLevel gives the flow the level of its peer. It is called before the flow's buffers or its window may grow.
func (f *flow) followLevel() {
	if f.Pressure != f.share.account.level || f.fs.h.memory.crowded {
		f.takeLevel()
	}
}

func (f *flow) takeLevel() {
	if f.path.Route == nil {
		return // it has ended, and its account may be gone
	}
	h, before := f.fs.h, f.Pressure
	m := &h.memory
	switch f.Pressure = m.follow(f.share.account, before); {
	case f.Pressure < before:
		if f.Pressure == 0 {
			m.small.Remove(&f.inSmall)
		}
		f.UpdateWindow()
		f.markChanged()
	case f.Pressure > 0 && before == 0:
		m.small.Add(&f.inSmall, f)
		m.shrunk++
		h.scheduleReview()
	}
}

// endShare is called when a flow has ended. Its unread bytes count until they are read or dropped. Otherwise a peer could
// fill and reset one connection after the other.
func (f *flow) endShare() {
	m := &f.fs.h.memory
	f.countMemory()
	m.small.Remove(&f.inSmall)
	m.close(&f.share)
}

// scheduleReview makes the host visit the connections with small buffers after a while, and again for as long as there are
// any. A connection that waits for its buffer to grow has no packet or write by which it would find its new level.
func (h *Host) scheduleReview() {
	m := &h.memory
	if m.reviewing || m.small.Len()+m.endpoints.small == 0 {
		return
	}
	m.reviewing = true
	h.clock.AfterFunc(reviewInterval, func() {
		h.reviewEndpoints()
		m.small.Walk().InTurns(h.clock, (*flow).review, func() {
			m.reviewing = false
			h.scheduleReview()
		})
	})
}

func (f *flow) review() {
	f.fs.h.memory.report(f.share.account)
	if f.takeLevel(); f.Pressure >= aboveLimit && f.s != nil {
		f.s.reclaim()
	}
}
