package stack

import (
	"sync"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/adjacent"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
)

// A socketTable has the sockets of a core. Its indexes and counts keep the cost of statistics independent of the
// number of connections. It is used under the lock of the turn only.
type socketTable struct {
	open        ilist.List[socket]
	unconnected ilist.List[socket] // listeners, and the other open sockets that have no peer
	lingers     api.OpList         // closes that wait

	callersRead callersRead // of the goroutine that holds the turn
	allocator   adjacent.Allocator[socket]
	lastNumber  uint64 // of the latest socket
	copies      int    // of listeners of other cores
	waiting     int    // the ops in the lists of all sockets

	accepting     sync.Mutex // guards the shared listeners of this core. It is taken after a turn, and before the APIs' locks
	sharedAccepts int        // the ops that wait at them
}

// countWaiting returns how many ops wait.
func (t *socketTable) countWaiting() int {
	t.accepting.Lock()
	defer t.accepting.Unlock()
	return t.waiting + t.sharedAccepts + t.lingers.Len()
}

// A waitList is a list of ops that adds its length to a count.
type waitList struct {
	api.OpList
	count *int
}

func (l *waitList) Push(op *api.Op) {
	l.OpList.Push(op)
	*l.count++
}

func (l *waitList) Pop() *api.Op {
	op := l.OpList.Pop()
	if op != nil {
		*l.count--
	}
	return op
}

func (l *waitList) Remove(op *api.Op) (found bool) {
	if found = l.OpList.Remove(op); found {
		*l.count--
	}
	return found
}

// fail completes all ops with err.
func (l *waitList) fail(err error) {
	for op := l.Pop(); op != nil; op = l.Pop() {
		finish(op, err)
	}
}
