package loop

import "github.com/ringtail-net/ringtail/api"

// Work is a set of kinds of work for a later turn.
type Work uint32

// Requested work is done as soon as the lock is free.
const (
	Receive         Work = 1 << iota // receive from the devices
	ServeSockets                     // serve the sockets that are ready, and the blocked writers
	ReceiveDiverted                  // process the segments that the IP layer has diverted to flows
	ReceivePassed                    // process the packets from other cores
	Reconfigure                      // apply changes of addresses, routes or leases
	SendAcks                         // stop deferring ACKs
	SendWrites                       // stop deferring writes

	// Deferred work waits for a turn that runs for another reason, at most until the leader is about
	// to sleep. Only the Defer methods and AddWrite add it.

	DeferredWrites // flows have bytes that they have not tried to send, or datagrams await the doorbell
	DeferredAcks   // ACKs wait for a response that can carry them
	DeferredFrames // received frames wait in the devices, the bridges or the inbox for the next read
	DeferredReads  // reads have received bytes, and wait for the quota of the poller's next round

	// UnreadDatagrams is no work for a turn. It marks the DeferredFrames that wait until the program has
	// read its queued datagrams. See [Loop.DeferForReaders].
	UnreadDatagrams
)

const (
	// requested is the work that the holder of the lock runs when it releases the lock.
	requested = DeferredWrites - 1
	// pending is the work for which RunPending runs a turn.
	pending = requested | DeferredWrites
	// anyWork is the work that keeps the leader from sleeping.
	anyWork = pending | DeferredAcks | DeferredFrames | DeferredReads
)

// Request adds work for the next turn. A caller that does not hold the lock has to make that turn
// happen, by RunPending or RequestTurn.
func (l *Loop) Request(w Work) { l.work.Or(uint32(w)) }

// Has reports whether any of w is waiting.
func (l *Loop) Has(w Work) bool { return l.work.Load()&uint32(w) != 0 }

// Take removes w, and reports whether any of it was waiting. The caller holds the lock, and does the
// work afterwards.
func (l *Loop) Take(w Work) bool {
	if !l.Has(w) {
		return false // the usual case, and a load is cheaper than a store
	}
	l.work.And(^uint32(w))
	return true
}

// has reports whether any of w is waiting, or a task is posted.
func (l *Loop) has(w Work) bool { return l.Has(w) || l.Posted() > 0 }

// A Task is work that a goroutine without the lock leaves to a turn. It is a function if Do is set,
// an op if Op is set, and otherwise the cancellation of an op.
type Task struct {
	Do     func()
	Op     *api.Op
	Cancel api.Ticket
	Cause  error // the error of the canceled op
}

// MaxTasks is how many tasks one turn executes.
const MaxTasks = 64

// Submit posts a task, and runs a turn for it unless another goroutine holds the lock.
func (l *Loop) Submit(t Task) {
	l.mailbox.add(t)
	l.RunPending()
}

// Delegate posts a task, and leaves the turn to the leader or the poller.
func (l *Loop) Delegate(t Task) {
	l.mailbox.add(t)
	l.RequestTurn()
}

// Enqueue posts a task for each op. The caller then calls RunPending or RunPosted.
func (l *Loop) Enqueue(ops []*api.Op) { l.mailbox.addOps(ops) }

// Posted returns the number of tasks in the mailbox.
func (l *Loop) Posted() int { return int(l.mailbox.count.Load()) }

// TakeTasks removes up to MaxTasks tasks from the mailbox, oldest first. The result is valid until
// the next call. The lock must be held.
func (l *Loop) TakeTasks() []Task { return l.mailbox.take(MaxTasks) }

// A mailbox is the queue of posted tasks.
type mailbox struct {
	count atomicInt64 // len(tasks) - taken

	mu    mutex
	tasks []Task
	taken int    // tasks[:taken] have been taken
	batch []Task // the memory for the result of take
}

func (m *mailbox) add(t Task) {
	m.mu.Lock()
	m.tasks = append(m.tasks, t)
	m.count.Add(1)
	m.mu.Unlock()
}

func (m *mailbox) addOps(ops []*api.Op) {
	m.mu.Lock()
	for _, op := range ops {
		m.tasks = append(m.tasks, Task{Op: op})
	}
	m.count.Add(int64(len(ops)))
	m.mu.Unlock()
}

// take removes up to n tasks, oldest first. The result is valid until the next call. The remaining
// tasks move to the front of the slice only when they are at most half of it, so emptying a long
// mailbox takes linear time.
func (m *mailbox) take(n int) []Task {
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
		m.tasks = m.tasks[:rest]
		m.taken = 0
	}
	m.count.Add(-int64(len(next)))
	return m.batch
}
