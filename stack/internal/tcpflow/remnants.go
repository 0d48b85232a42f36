package tcpflow

import "github.com/ringtail-net/ringtail/stack/internal/bridge"

// remnants is a queue of remnants that also finds and removes them by their keys. Its links are indexes, so that it has no
// pointers to scan. A returned pointer is valid until the queue changes. The zero value is empty.
type remnants struct {
	byKey map[bridge.FlowKey]int32
	nodes []remnantNode // a ring in the order of age; the first node has no remnant, and is the head of the ring
	free  int32         // the first unused node, which links to the next by newer; 0: none
}

type remnantNode struct {
	remnant
	older, newer int32
}

func (q *remnants) len() int { return len(q.byKey) }

// find and oldest return nil if there is no such remnant.
func (q *remnants) find(key bridge.FlowKey) *remnant {
	if i, ok := q.byKey[key]; ok {
		return &q.nodes[i].remnant
	}
	return nil
}

func (q *remnants) oldest() *remnant {
	if q.len() == 0 {
		return nil
	}
	return &q.nodes[q.nodes[0].newer].remnant
}

// add adds a remnant whose key is not in the queue.
func (q *remnants) add(m remnant) {
	if q.byKey == nil {
		q.byKey, q.nodes = map[bridge.FlowKey]int32{}, make([]remnantNode, 1, 2)
	}
	i := q.free
	if i == 0 {
		i, q.nodes = int32(len(q.nodes)), append(q.nodes, remnantNode{})
	}
	q.free, q.byKey[m.key] = q.nodes[i].newer, i
	q.nodes[i].remnant = m
	q.link(i)
}

// remove removes a remnant that is in the queue. An empty queue holds no memory.
func (q *remnants) remove(key bridge.FlowKey) {
	i := q.byKey[key]
	if delete(q.byKey, key); q.len() == 0 {
		*q = remnants{}
		return
	}
	q.unlink(i)
	q.nodes[i].newer, q.free = q.free, i
}

// renew makes a remnant of the queue the newest.
func (q *remnants) renew(key bridge.FlowKey) {
	i := q.byKey[key]
	q.unlink(i)
	q.link(i)
}

func (q *remnants) link(i int32) {
	newest := q.nodes[0].older
	q.nodes[i].older, q.nodes[i].newer = newest, 0
	q.nodes[newest].newer, q.nodes[0].older = i, i
}

func (q *remnants) unlink(i int32) {
	n := &q.nodes[i]
	q.nodes[n.older].newer, q.nodes[n.newer].older = n.newer, n.older
}
