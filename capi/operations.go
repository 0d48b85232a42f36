package main

import (
	"container/list"
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
)

// A token identifies an operation to the C program. Its lower half is an index in
// operations.results. Its upper half is a serial number, so that a stale token differs from the
// next token with that index.
type token uint64

// noToken has an index that no operation has.
const noToken = ^token(0)

func newToken(serial uint32, index int) token { return token(serial)<<32 | token(index) }

func (id token) index() int { return int(uint32(id)) }

// A result describes an operation and, once it has finished, its outcome.
type result struct {
	token  token
	qd     int           // the C program's descriptor
	keptAt *list.Element // in operations.kept, or nil

	opcode   api.Opcode
	accepted int // the descriptor of an accepted connection
	from     netip.AddrPort
	sga      api.SGA
	err      error
}

// operations holds the operations of a thread until the program has taken their results. An
// operation is pending from add to finish. If the program is waiting for it then, take follows at
// once. Otherwise keep saves the result for a later wait.
//
// A server passes all its tokens to every demi_wait_any, and LibOS.WaitAny would reserve and
// release each of them every time. With this table, a token costs only a comparison.
//
// A pointer to a result is valid until the next add.
type operations struct {
	results table[result]
	pending []token           // by index, or noToken; apart from results, so that a scan reads less
	indexes map[api.Token]int // of the pending operations
	serial  uint32            // of the latest operation
	kept    list.List         // the tokens of the kept results, oldest first
}

// add records an operation that the queue API has started, and returns its token.
func (o *operations) add(qd int, op api.Token) token {
	o.serial = max(o.serial+1, 1) // skips 0 when it wraps, so that no token is 0
	index := o.results.add(result{qd: qd})
	id := newToken(o.serial, index)
	o.results.at(index).token = id
	o.indexes[op] = index
	if index == len(o.pending) {
		o.pending = append(o.pending, noToken)
	}
	o.pending[index] = id
	return id
}

// finish records the completion of a pending operation. The caller must take or keep the result.
func (o *operations) finish(c *api.Completion) *result {
	index := o.indexes[c.Token]
	delete(o.indexes, c.Token)
	o.pending[index] = noToken

	r := o.results.at(index)
	r.opcode = c.Op
	r.from = c.From
	r.err = c.Err
	if c.Op == api.OpPush {
		c.SGA.Free() // now, because some programs never take the results of their pushes
	} else {
		r.sga = c.SGA
	}
	return r
}

// keep saves a result for a later wait.
func (o *operations) keep(r *result) { r.keptAt = o.kept.PushBack(r.token) }

// take moves a result to out, and makes its token invalid.
func (o *operations) take(r, out *result) {
	if r.keptAt != nil {
		o.kept.Remove(r.keptAt)
	}
	*out = *r
	o.results.remove(r.token.index())
}

// firstNotPending returns the offset of the first token that is kept or invalid, or -1.
func (o *operations) firstNotPending(ids []token) int {
	pending := o.pending
	for offset, id := range ids {
		index := uint(id.index())
		if index >= uint(len(pending)) || pending[index] != id {
			return offset
		}
	}
	return -1
}

// findKept returns the kept result of a token, or nil.
func (o *operations) findKept(id token) *result {
	r := o.results.at(id.index())
	if r == nil || r.keptAt == nil || r.token != id {
		return nil
	}
	return r
}

// oldestKept returns the result that has been kept for the longest time, or nil.
func (o *operations) oldestKept() *result {
	oldest := o.kept.Front()
	if oldest == nil {
		return nil
	}
	return o.results.at(oldest.Value.(token).index())
}
