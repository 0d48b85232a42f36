package api

import "math"

// The low bits of a descriptor or a token are a table index, starting at 1. The higher bits are a
// generation, which counts the earlier uses of that index, so that a number is not reused for a
// long time. Lookup, insertion and removal take constant time.

// A queueTable maps descriptors to sockets.
type queueTable struct {
	rows []queueRow
	free []int // the free rows, oldest first
	n    int   // number of rows in use
}

type queueRow struct {
	qd QD // in a free row, the index bits are zero
	s  *socket
}

const (
	queueIndex  = 1<<20 - 1 // mask for the index bits
	spareQueues = 1023      // rows are reused once more than this many are free
)

// add returns a descriptor for s, or 0 if all are in use.
func (t *queueTable) add(s *socket) QD {
	i := len(t.rows)
	switch {
	case len(t.free) > spareQueues || (len(t.free) > 0 && i == queueIndex):
		i = t.free[0]
		t.free = t.free[1:]
	case i < queueIndex:
		t.rows = append(t.rows, queueRow{})
	default:
		return 0
	}
	r := &t.rows[i]
	r.qd |= QD(i + 1)
	r.s = s
	t.n++
	return r.qd
}

// find returns the socket of a descriptor, or nil.
func (t *queueTable) find(qd QD) *socket {
	i := uint(qd&queueIndex - 1) // the invalid index 0 wraps around, and fails the bounds check
	if i < uint(len(t.rows)) && t.rows[i].qd == qd {
		return t.rows[i].s
	}
	return nil
}

// remove removes a descriptor, and returns its socket or nil.
func (t *queueTable) remove(qd QD) *socket {
	s := t.find(qd)
	if s != nil {
		i := int(qd&queueIndex - 1)
		nextGeneration := ((qd | queueIndex) + 1) & math.MaxInt32
		t.rows[i] = queueRow{qd: nextGeneration}
		t.free = append(t.free, i)
		t.n--
	}
	return s
}

// A tokenTable maps tokens to completions. It reuses the most recently freed row first, because
// that row is still in the CPU's cache.
type tokenTable struct {
	rows []completion
	free uint32 // 1-based index of the first free row, or 0; completion.n links the free rows
}

// add returns the completion of a new token. The pointer is valid until the next add.
func (t *tokenTable) add(qd QD, opcode Opcode) *completion {
	if t.free == 0 {
		t.rows = append(t.rows, completion{})
		t.free = uint32(len(t.rows))
	}
	e := &t.rows[t.free-1]
	e.id |= Token(t.free)
	e.qd = qd
	e.opcode = opcode
	t.free = uint32(e.n)
	return e
}

// find returns the completion of a token, or nil. The pointer is valid until the next add.
func (t *tokenTable) find(id Token) *completion {
	i := uint(uint32(id) - 1) // the invalid index 0 wraps around, and fails the bounds check
	if i < uint(len(t.rows)) && t.rows[i].id == id {
		return &t.rows[i]
	}
	return nil
}

// remove frees the row e, and advances its generation.
func (t *tokenTable) remove(e *completion) {
	id := e.id
	*e = completion{}
	e.id = (id | math.MaxUint32) + 1
	e.n = int(t.free)
	t.free = uint32(id)
}
