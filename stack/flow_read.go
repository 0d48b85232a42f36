package stack

import (
	"io"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

const (
	// bulkBytes is how many bytes make a turn part of a bulk transfer: the reads that it has filled complete before more
	// frames are received. A single GSO packet of such a transfer is usually longer.
	bulkBytes = 32 << 10
	// maxTurnBytes is the most memory, in bytes, that a read without buffers gets for a turn.
	maxTurnBytes = 64 << 10
)

// waitingRead is the first waiting read of a flow, as a writer.
type waitingRead flow

// Write copies the next bytes of the stream from a frame into the read, as far as that has room. The read
// completes when the turn has received its frames, so it gets the bytes of all of them.
func (r *waitingRead) Write(b []byte) (int, error) {
	f := (*flow)(r)
	if f.filled == 0 {
		if f.reader == nil && !f.takeOp() {
			return 0, io.ErrShortWrite
		}
		f.room = f.reader.Alloc(min(max(f.fs.arriving, f.lastTurnBytes), maxTurnBytes))
		f.fs.filled = append(f.fs.filled, f)
	}
	n := copy(f.room[f.filled:], b)
	f.filled += n
	return n, nil
}

// setReader sets or removes the flow's reader, which counts as an op that waits.
func (f *flow) setReader(r direct.Reader) {
	waiting := &f.fs.h.sockets.waiting
	if f.reader != nil {
		*waiting--
	}
	if f.reader = r; r != nil {
		*waiting++
	}
}

// takeOp makes the first op that waits the flow's reader, unless that has no room.
func (f *flow) takeOp() bool {
	if f.s == nil {
		return false
	}
	op := f.s.reads.Front()
	if op == nil || !(len(op.Bufs) > 0 && len(op.Bufs[0]) > 0 || op.Bufs == nil && op.Alloc != nil) {
		return false
	}
	f.setReader((*opReader)(f.s.reads.Pop()))
	return true
}

// An opReader is an op as a direct.Reader.
type opReader api.Op

func (r *opReader) Alloc(n int) []byte {
	w := opbuf.SinkOf((*api.Op)(r), n)
	w.Allocate()
	return w.Next()
}

func (r *opReader) Filled(n int) {
	r.N = n
	(*api.Op)(r).Complete()
}

func (r *opReader) Op() any { return (*api.Op)(r) }

// endReader completes the reader of a flow, or puts its op into the list of reads, which is empty until then. It is called
// before that list is used.
func (s *socket) endReader() {
	switch f := s.flow; {
	case f == nil || f.reader == nil:
	case f.filled > 0:
		f.completeRead()
	default:
		if op, ok := f.reader.Op().(*api.Op); ok {
			s.reads.Push(op)
		}
		f.setReader(nil)
	}
}

// HasBulkRead implements bridge.Flows.
func (fs *flows) HasBulkRead() bool {
	return fs.turnBytes >= bulkBytes && len(fs.filled) > 0 && fs.h.deferred.allowed.Load()
}

func (fs *flows) completeReads() {
	for i, f := range fs.filled {
		if f.filled > 0 {
			f.completeRead()
		}
		fs.filled[i] = nil
	}
	fs.filled, fs.turnBytes = fs.filled[:0], 0
}

// completeRead adds the bytes of the flow's buffer to its reader, such as those behind a gap that the turn has filled, and
// completes the reader.
func (f *flow) completeRead() {
	r, n := f.reader, f.filled
	if f.Unread() > 0 {
		w := opbuf.NewSink([][]byte{f.room})
		if op, ok := r.(*opReader); ok {
			w = opbuf.NewSink(op.Bufs)
		}
		w.Next()
		w.Advance(n)
		f.readInto(&w)
		n = w.Len()
	}
	f.setReader(nil)
	f.room, f.filled = nil, 0
	f.recordRead(n)
	r.Filled(n)
}

// readInto moves received bytes to w. It returns the error of the connection if there are none.
func (f *flow) readInto(w *opbuf.Sink) error {
	for {
		n, err := f.Read(w.Next(), f.now())
		if w.Advance(n); n == 0 || f.Unread() == 0 {
			return err
		}
	}
}

// recordRead follows a read of n bytes.
func (f *flow) recordRead(n int) {
	f.lastTurnBytes = n + f.Unread()
	f.s.idleAt = f.now() + int64(draining.IdleAfter)
	f.fs.h.deferred.readDone = true
	f.countMemory()
	if f.AckNeed() >= tcpconn.AckSoon { // the window may have opened
		f.markDue()
	}
}

// read is socket.read for a flow.
func (f *flow) read(op *api.Op) (done bool) {
	s := f.s
	if !f.IsReadable() {
		if op.EOF = s.shut&api.ShutRead != 0; op.EOF {
			s.shutReceive()
		}
		return op.EOF
	}
	if op.WaitOnly {
		return true
	}
	w := opbuf.SinkOf(op, f.Unread())
	w.Allocate()
	err := f.readInto(&w)
	if op.N, op.EOF = w.Len(), err == io.EOF; !op.EOF {
		op.Err = err
	}
	f.recordRead(w.Len())
	return true
}
