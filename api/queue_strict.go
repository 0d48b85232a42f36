package api

import (
	"fmt"
	"hash/maphash"
)

// A transport often copies the bytes of a push at once, so a program that frees or changes them too
// early works until a send buffer is full. With Config.Strict, a push therefore borrows its memory
// until the program has read the completion, and a checksum exposes changes.

// loans has the state of those checks. The LibOS's mutex guards it.
type loans struct {
	seed      maphash.Seed
	checksums map[Token]uint64 // for each push whose completion was not read yet
	changed   QD               // the queue of a push whose bytes have changed, until that is reported
}

// beginLoan starts the checks for the push e. l.mu is held.
func (l *LibOS) beginLoan(e *completion) {
	if l.loans.checksums == nil {
		l.loans.seed = maphash.MakeSeed()
		l.loans.checksums = map[Token]uint64{}
	}
	l.loans.checksums[e.id] = l.checksum(e)
	e.isLent = true
	if e.sga.block != nil {
		e.sga.block.state.Add(1)
	}
}

// endLoan ends the checks for a push whose completion is being read. l.mu is held, and the caller
// must release it with unlockAndSend.
func (l *LibOS) endLoan(e *completion) {
	if l.checksum(e) != l.loans.checksums[e.id] {
		l.loans.changed = e.qd
	}
	delete(l.loans.checksums, e.id)
	e.sga.endBorrow()
}

// dropPush transfers the ownership of its SGA to the push e, and reports whether that was possible.
// l.mu is held.
func (l *LibOS) dropPush(e *completion) bool {
	borrows := uint64(0)
	if !e.isDone() {
		borrows++
	}
	if e.isLent {
		borrows++
	}
	isDropped := e.sga.drop(borrows)
	if isDropped && e.isLent {
		delete(l.loans.checksums, e.id)
		e.sga.endBorrow()
	}
	return isDropped
}

// checksum returns a hash of the bytes of the push e.
func (l *LibOS) checksum(e *completion) uint64 {
	var h maphash.Hash
	h.SetSeed(l.loans.seed)
	add := func(buffers [][]byte) {
		for _, b := range buffers {
			h.Write(b)
		}
	}
	add(e.sga.Segs)
	if e.call != nil {
		for i := range e.call.op.Batch {
			add(e.call.op.Batch[i].Buffers)
		}
	}
	return h.Sum64()
}

// unlockAndReportChange releases l.mu, and panics because the bytes of a push have changed.
func (l *LibOS) unlockAndReportChange() {
	qd := l.loans.changed
	l.loans.changed = 0
	l.mu.Unlock()
	l.misuse(fmt.Sprintf("changed before the completion of its push on QD %d was read", qd))
}
