package tcpflow

import (
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// A flow adds each change of its memory to the account of its peer, and takes the account's level before it receives or
// writes. So a limit costs idle connections nothing.

// countMemory follows each change of the flow's buffers.
func (f *Flow) countMemory() { f.fs.memory.Set(&f.share, f.conn.Memory()) }

// followLevel gives the flow the level of its peer. It is called before the flow's buffers or its window may grow.
func (f *Flow) followLevel() {
	if f.fs.memory.MayDiffer(&f.share, f.conn.Pressure) {
		f.takeLevel()
	}
}

func (f *Flow) takeLevel() {
	if f.path.Route == nil {
		return // it has ended, and its account may be gone
	}
	fs, before := f.fs, f.conn.Pressure
	level := fs.memory.Level(&f.share, before)
	switch f.conn.Pressure = level; {
	case level < before:
		if level == 0 {
			fs.small.Remove(&f.inSmall)
		}
		f.conn.UpdateWindow()
		f.markChanged()
	case level > 0 && before == 0:
		fs.small.Add(&f.inSmall, f)
		fs.shrunk++
		fs.scheduleReview()
	}
}

// endShare is called when a flow has ended. Its unread bytes count until they are read or dropped. Otherwise a peer could
// fill and reset one connection after the other.
func (f *Flow) endShare() {
	f.countMemory()
	f.fs.small.Remove(&f.inSmall)
	f.fs.memory.Close(&f.share)
}

// scheduleReview visits the flows with small buffers after a while, and again for as long as there are any. A flow that
// waits for its buffer to grow has no packet or write by which it would find its new level.
func (fs *Set) scheduleReview() {
	if fs.reviewing || fs.small.Len() == 0 {
		return
	}
	fs.reviewing = true
	fs.clock.AfterFunc(limit.ReviewInterval, func() {
		fs.small.Walk().InTurns(fs.clock, (*Flow).review, func() {
			fs.reviewing = false
			fs.scheduleReview()
		})
	})
}

func (f *Flow) review() {
	f.fs.memory.Report(&f.share)
	if f.takeLevel(); f.conn.Pressure >= tcpconn.Exhausted && f.owner != nil {
		f.owner.Exhausted()
	}
}
