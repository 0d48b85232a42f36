package stack

import (
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
)

// The work that any goroutine may leave for the next turn.

// A workKind is a kind of work for the next turn.
type workKind uint32

const (
	dueReceive     workKind = 1 << iota // from the devices
	dueSockets                          // of the ready list, and blocked writers
	dueDiverted                         // segments: see tcpflow.Set.Divert
	duePassed                           // packets from other cores
	dueReconfigure                      // addresses, routes or leases have changed
	dueAcks                             // that are delayed must wait no longer
	dueWrites                           // that are deferred must wait no longer
)

// A dueSet is one word, because each call on a socket checks whether other work comes first. Any goroutine may use it.
type dueSet struct{ bits atomic.Uint32 }

func (s *dueSet) add(d workKind)      { s.bits.Or(uint32(d)) }
func (s *dueSet) has(d workKind) bool { return s.bits.Load()&uint32(d) != 0 }

// take removes d, and reports whether it was there. Most often it is not, and a load is cheaper than a store.
func (s *dueSet) take(d workKind) (had bool) {
	if had = s.has(d); had {
		s.bits.And(^uint32(d))
	}
	return had
}

// A task is an op to execute, a cancel, or a function of another core, that was posted to the host by a goroutine
// outside the turn.
type task struct {
	do     func()
	op     *api.Op // nil: a cancel, or do
	cancel api.Ticket
	cause  error
}

// mailbox is the queue of posted tasks.
type mailbox struct {
	mu    sync.Mutex
	tasks []task
	taken int // tasks[:taken] have been taken
	count atomic.Int64
	batch []task // the result of take
}

func (m *mailbox) post(t task) {
	m.mu.Lock()
	m.tasks = append(m.tasks, t)
	m.count.Add(1)
	m.mu.Unlock()
}

func (m *mailbox) postAll(ops []*api.Op) {
	m.mu.Lock()
	for _, op := range ops {
		m.tasks = append(m.tasks, task{op: op})
	}
	m.count.Add(int64(len(ops)))
	m.mu.Unlock()
}

// take removes up to n tasks, oldest first, and returns them. They are valid until the next call. The
// remaining tasks are copied to the front of the mailbox's slice only when they are at most
// half of it, so that taking all tasks costs time in proportion to their number.
func (m *mailbox) take(n int) []task {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.tasks[m.taken:]
	next = next[:min(n, len(next))]
	m.batch = append(m.batch[:0], next...)
	clear(next)
	m.taken += len(next)
	if m.taken >= len(m.tasks)-m.taken {
		rest := copy(m.tasks, m.tasks[m.taken:])
		clear(m.tasks[rest:])
		m.tasks, m.taken = m.tasks[:rest], 0
	}
	m.count.Add(-int64(len(next)))
	return m.batch
}

// readyList holds the sockets whose waiting ops can perhaps continue. gVisor, flows
// and some ops add them. Its lock is a leaf: it is taken under the locks of gVisor's endpoints.
type readyList struct {
	mu    sync.Mutex
	list  []*socket
	spare []*socket // memory for the next list
	due   *dueSet   // has dueSockets while the list is not empty
	// added, if set, is called after a socket was added. It is set with
	// Config.Foreign, where goroutines outside turns add sockets.
	added func()
}

func (r *readyList) add(s *socket) {
	r.mu.Lock()
	isNew := !s.queued
	if isNew {
		s.queued, r.list = true, append(r.list, s)
		r.due.add(dueSockets)
	}
	if r.mu.Unlock(); isNew && r.added != nil {
		r.added()
	}
}

// take returns the sockets that are ready, and empties the list. The result is valid until the next call.
func (r *readyList) take() []*socket {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.list
	r.list, r.spare = r.spare[:0], list
	for _, s := range list {
		s.queued = false
	}
	r.due.take(dueSockets)
	return list
}

// serveReady executes, as far as possible, the ops that wait on the sockets of the ready
// list, and before them those that have waited for a backlog.
func (e *engine) serveReady() {
	list := e.ready.take()
	e.writers.serveBlocked(e.links)
	for i, s := range list {
		s.serve()
		list[i] = nil
	}
}
