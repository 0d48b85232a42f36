package api

import (
	"net"
	"sync"
	"syscall"
)

// MemoryQueue creates an in-process queue: a pipe that preserves message boundaries. Any goroutine
// that has the descriptor may push and pop. Each push is one message, even if it is empty, and each
// pop returns the oldest message. Completions arrive in the same completion queue as those of
// sockets, so one goroutine can serve both.
//
// A push completes when the queue holds a copy of the message. That is the only copy made, because
// the pop receives the queue's memory. If the queue is full, pushes wait in order. A message larger
// than the queue's limit fails with EMSGSIZE. A pop returns the whole message, unless PopN or
// [Config.PopSize] has chosen a smaller size. It then truncates the message and sets Truncated.
//
// After Shutdown with ShutWrite, new pushes fail with EPIPE, waiting pushes are still delivered,
// and pops return EOF after the last message. ShutRead discards the remaining messages; pushes then
// fail with EPIPE, and pops return EOF. Close completes pending operations with ECANCELED and
// discards the remaining messages.
//
// A memory queue has one option, [MemoryLimit]. Calls that concern addresses or connections fail
// with EOPNOTSUPP. MemoryQueue fails with EINVAL if the limit is negative, with EMFILE if too many
// queues are open, and with [net.ErrClosed] after [LibOS.Exit]. It is safe for concurrent use.
func (l *LibOS) MemoryQueue(limit MemoryLimit) (QD, error) {
	return l.newQueue("memoryqueue", l.memory, Memory, limit)
}

// MemoryLimit is the capacity of a memory queue. Zero fields select the defaults of 1 MiB and 1024
// messages. It is an [Option] that can be changed while the queue is in use; queued messages are
// kept.
type MemoryLimit struct {
	Bytes    int
	Messages int
}

func (MemoryLimit) option() {}

func (m MemoryLimit) check() (MemoryLimit, error) {
	if m.Bytes < 0 || m.Messages < 0 {
		return m, syscall.EINVAL
	}
	if m.Bytes == 0 {
		m.Bytes = 1 << 20
	}
	if m.Messages == 0 {
		m.Messages = 1024
	}
	return m, nil
}

// NewMemory returns a transport for memory queues, for use as [Config.Memory]. Programs rarely need
// it, because [New] creates one if Config.Memory is nil, and [LibOS.NewLibOS] shares it. To
// sequence the ops of memory queues, wrap this transport, and set Config.Memory to the wrapper.
func NewMemory() Transport { return new(memory) }

// memory is the transport of memory queues. Its ops execute quickly, so a single lock is enough for
// all queues.
type memory struct {
	mu     sync.Mutex // guards all fields, and all fields of the queues
	queues list[memoryQueue]
	made   uint64 // number of queues that were ever created
	closed bool
}

func (m *memory) Submit(op *Op) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		op.finish(net.ErrClosed)
		return
	}
	if op.Kind == KindSocket {
		op.finish(m.open(op))
		return
	}
	q, ok := op.Sock.(*memoryQueue)
	if !ok || q.m != m || q.link.list == nil {
		op.finish(net.ErrClosed)
		return
	}
	if op.Batch != nil {
		op.finish(syscall.EOPNOTSUPP)
		return
	}
	q.execute(op)
}

func (m *memory) Cancel(t Ticket, cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	op := t.Op()
	if op == nil {
		return
	}
	q, ok := op.Sock.(*memoryQueue)
	if !ok || q.m != m {
		return
	}
	removed := q.reads.Remove(op)
	if !removed {
		removed = q.writes.Remove(op)
	}
	if removed {
		op.finish(cause)
		q.acceptWrites() // the next write may be smaller
	}
}

func (m *memory) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	for m.queues.n > 0 {
		m.queues.front.value.close()
	}
	return nil
}

// open executes KindSocket.
func (m *memory) open(op *Op) error {
	limit, ok := op.Opt.(MemoryLimit)
	if op.Network != Memory || (op.Opt != nil && !ok) {
		return syscall.EPROTONOSUPPORT
	}
	limit, err := limit.check()
	if err != nil {
		return err
	}
	m.made++
	q := &memoryQueue{m: m, number: m.made, limit: limit}
	q.link.value = q
	m.queues.push(&q.link)
	op.NewSock = q
	return nil
}

// A memoryQueue is a socket of the memory transport. Reads wait only while the queue is empty, and
// writes wait only while it holds at least one message.
type memoryQueue struct {
	m      *memory
	number uint64
	link   node[memoryQueue] // in memory.queues until it is closed

	limit         MemoryLimit
	messages      ring
	bytes         int    // total size of the messages
	reads, writes OpList // the ops that are waiting
	shut          bool   // either direction is shut down, so no more messages are accepted
}

func (q *memoryQueue) Number() uint64 { return q.number }

func (q *memoryQueue) execute(op *Op) {
	switch op.Kind {
	case KindRead:
		q.read(op)
	case KindWrite:
		q.write(op)
	case KindClose:
		q.close()
		op.finish(nil)
	case KindShutdown:
		q.shutdown(op.How)
		op.finish(nil)
	case KindOption, KindQuery:
		op.finish(q.option(op))
	default:
		op.finish(syscall.EOPNOTSUPP)
	}
}

func (q *memoryQueue) write(op *Op) {
	n := SGA{Segs: op.Bufs}.Len()
	switch {
	case op.Addr.IsValid():
		op.finish(syscall.EOPNOTSUPP)
	case q.shut:
		op.finish(syscall.EPIPE)
	case n > q.limit.Bytes:
		op.finish(syscall.EMSGSIZE)
	case !q.room(n) || q.writes.Len() > 0:
		op.Mark = int64(n) // computed once, because op may have many buffers
		q.writes.Push(op)
	default:
		q.accept(op)
	}
}

// room reports whether a message of n bytes fits. Any message fits into an empty queue, because
// otherwise a write could wait forever after the limit was lowered.
func (q *memoryQueue) room(n int) bool {
	return q.messages.n == 0 || (q.messages.n < q.limit.Messages && q.bytes+n <= q.limit.Bytes)
}

// accept passes the message of a write to a waiting read, or else queues it. It then completes the
// write.
func (q *memoryQueue) accept(op *Op) {
	msg := newMessage(op.Bufs)
	op.N = msg.n
	if read := q.reads.Pop(); read != nil {
		msg.deliver(read)
	} else {
		q.messages.push(msg)
		q.bytes += msg.n
	}
	op.finish(nil)
}

func (q *memoryQueue) read(op *Op) {
	switch {
	case q.messages.n > 0:
		msg := q.messages.pop()
		q.bytes -= msg.n
		msg.deliver(op)
		q.acceptWrites()
	case q.shut:
		op.EOF = true
		op.finish(nil)
	default:
		q.reads.Push(op)
	}
}

// acceptWrites accepts waiting writes for as long as there is room.
func (q *memoryQueue) acceptWrites() {
	for op := q.writes.Front(); op != nil && q.room(int(op.Mark)); op = q.writes.Front() {
		q.accept(q.writes.Pop())
	}
}

func (q *memoryQueue) shutdown(how Shut) {
	q.shut = true
	for op := q.reads.Pop(); op != nil; op = q.reads.Pop() {
		op.EOF = true
		op.finish(nil)
	}
	if how&ShutRead != 0 {
		q.discard(syscall.EPIPE)
	}
}

// discard drops all messages, and fails the waiting writes with cause.
func (q *memoryQueue) discard(cause error) {
	for q.messages.n > 0 {
		q.messages.pop().drop()
	}
	q.bytes = 0
	for op := q.writes.Pop(); op != nil; op = q.writes.Pop() {
		op.finish(cause)
	}
}

func (q *memoryQueue) close() {
	q.link.remove()
	for op := q.reads.Pop(); op != nil; op = q.reads.Pop() {
		op.finish(net.ErrClosed)
	}
	q.discard(net.ErrClosed)
}

// option executes KindOption and KindQuery.
func (q *memoryQueue) option(op *Op) error {
	limit, ok := op.Opt.(MemoryLimit)
	if !ok {
		return syscall.ENOPROTOOPT
	}
	if op.Kind == KindQuery {
		op.Opt = q.limit
		return nil
	}
	limit, err := limit.check()
	if err != nil {
		return err
	}
	q.limit = limit
	q.acceptWrites()
	return nil
}
