package devqueue

import "fmt"

// A Pool is the buffers of one queue. They are allocated when they are
// first needed, and lent by number. Only the queue's user calls the methods. The buffer
// that was returned last is lent first, because it is still in the CPU's cache.
type Pool struct {
	Size  int // of a buffer, in bytes; if it is raised, Get replaces the shorter buffers
	Limit int // how many buffers there are at most

	bufs [][]byte
	lent []bool
	free []int
}

// Get lends a buffer. It returns false if all are on loan.
func (p *Pool) Get() (ref int, buf []byte, ok bool) {
	if n := len(p.free); n > 0 {
		ref = p.free[n-1]
		p.free = p.free[:n-1]
		if len(p.bufs[ref]) < p.Size {
			p.bufs[ref] = make([]byte, p.Size)
		}
	} else if ref = len(p.bufs); ref < p.Limit {
		p.bufs = append(p.bufs, make([]byte, p.Size))
		p.lent = append(p.lent, false)
	} else {
		return 0, nil, false
	}
	p.lent[ref] = true
	return ref, p.bufs[ref], true
}

// OnLoan returns how many buffers are on loan.
func (p *Pool) OnLoan() int { return len(p.bufs) - len(p.free) }

// Lent returns the buffer of a loan. It panics if the buffer is not on loan, because it
// may have been lent again.
func (p *Pool) Lent(ref int) []byte {
	if ref < 0 || ref >= len(p.lent) || !p.lent[ref] {
		panic(fmt.Sprintf("hal: a frame was released twice, or to the wrong queue (buffer %d)", ref))
	}
	return p.bufs[ref]
}

// Put ends the loan of a buffer.
func (p *Pool) Put(ref int) {
	p.Lent(ref)
	p.lent[ref] = false
	p.free = append(p.free, ref)
}
