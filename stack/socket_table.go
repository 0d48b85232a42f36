package stack

import (
	"slices"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
)

// A socketTable has the open sockets of a core. Its indexes and counts keep the cost of a bind and of statistics independent
// of the number of connections. The zero value is empty. It is used under the lock of the turn only.
type socketTable struct {
	roster.List[socket]
	unconnected roster.List[socket]  // listeners, and the other sockets that have no peer yet
	byPort      map[uint16][]*socket // the streams that have a port and were not accepted

	copies  int // of listeners of other cores
	waiting int // the ops in the lists of all sockets, and the readers of flows

	sharedAccepts int // ops that wait at listeners for all cores; guarded by core.accepting
}

// update brings the indexes up to date after the program has opened, bound or connected s, or has made it listen.
func (t *socketTable) update(s *socket) {
	if s.connected {
		return // the call has failed
	}
	if s.dialed || s.peer.IsValid() {
		t.unconnected.Remove(&s.inUnconnected)
	} else {
		t.unconnected.Add(&s.inUnconnected, s)
	}
	if s.network.Stream() {
		t.setPort(s, s.localAddress().Port)
	}
}

// setPort moves s to another entry of byPort, or for port 0 to none.
func (t *socketTable) setPort(s *socket, port uint16) {
	if port == s.port {
		return
	}
	if rest := slices.DeleteFunc(t.byPort[s.port], func(o *socket) bool { return o == s }); len(rest) > 0 {
		t.byPort[s.port] = rest
	} else {
		delete(t.byPort, s.port)
	}
	if s.port = port; port == 0 {
		return
	}
	if t.byPort == nil {
		t.byPort = map[uint16][]*socket{}
	}
	t.byPort[port] = append(t.byPort[port], s)
}

// forget removes s from the table and its indexes.
func (t *socketTable) forget(s *socket) {
	t.Remove(&s.listed)
	t.setPort(s, 0)
	if s.endpointOnly != nil {
		t.unconnected.Remove(&s.inUnconnected)
	}
	if s.isCopy() {
		t.copies--
	}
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
