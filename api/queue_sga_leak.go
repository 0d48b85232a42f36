package api

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// A Leak is an SGA that its owner has not freed yet. It is a leak only if it is never freed.
type Leak struct {
	Bytes int // size of the SGA's memory

	// Stack is where the owner got the SGA, innermost call first, one call a line: the call of
	// Alloc, or of the wait that returned its completion.
	Stack string
}

// Leaks returns the arrays that the program owns, the oldest first. Arrays that a push borrows, and
// those in completions that were not taken yet, are not among them. It needs [Config.TrackMemory]
// or [Config.Strict]; otherwise it returns nil. At the end of a test there should be none:
//
//	for _, leak := range lib.Leaks() {
//		t.Errorf("%d bytes were not freed, from\n%s", leak.Bytes, leak.Stack)
//	}
//
// Leaks lists only the arrays of l itself. If you use [LibOS.PerCore] or [LibOS.NewLibOS], call it
// on each LibOS that they returned.
func (l *LibOS) Leaks() []Leak {
	t := &l.ownedSGAs
	t.mu.Lock()
	defer t.mu.Unlock()
	var held []*heldSGA
	for _, h := range t.held {
		held = append(held, h)
	}
	slices.SortFunc(held, func(a, b *heldSGA) int { return int(a.order) - int(b.order) })
	var leaks []Leak
	for _, h := range held {
		leaks = append(leaks, Leak{Bytes: h.bytes, Stack: h.stack()})
	}
	return leaks
}

// reportLeaks logs the arrays that were not freed before Exit.
func (l *LibOS) reportLeaks() {
	for _, leak := range l.Leaks() {
		l.cfg.Logger.Warn("api: an SGA was not freed before Exit", "bytes", leak.Bytes, "stack", leak.Stack)
	}
}

// A tracker records which SGAs the program owns. No other lock is acquired while its mutex is held.
type tracker struct {
	on   bool
	mu   sync.Mutex
	made uint64 // number of SGAs that were ever recorded
	held map[*block]*heldSGA
}

// A heldSGA describes an SGA that the program owns, and the call that returned it.
type heldSGA struct {
	bytes  int
	order  uint64
	pcs    [24]uintptr
	frames int
}

// record notes that the program now owns the SGA whose first block is a.
func (t *tracker) record(a *block) {
	h := &heldSGA{bytes: int(a.bytes)}
	h.frames = runtime.Callers(2, h.pcs[:])
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held == nil {
		t.held = map[*block]*heldSGA{}
	}
	t.made++
	h.order = t.made
	t.held[a] = h
}

// remove notes that the program no longer owns the SGA whose first block is a.
func (t *tracker) remove(a *block) {
	if t.on {
		t.delete(a)
	}
}

func (t *tracker) delete(a *block) {
	t.mu.Lock()
	delete(t.held, a)
	t.mu.Unlock()
}

// stack formats the call stack, and omits the frames of this package.
func (h *heldSGA) stack() string {
	var b strings.Builder
	frames := runtime.CallersFrames(h.pcs[:h.frames])
	for more := h.frames > 0; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if !strings.HasPrefix(f.Function, packagePath) {
			fmt.Fprintf(&b, "%s %s:%d\n", f.Function, f.File, f.Line)
		}
	}
	return b.String()
}

// packagePath is the prefix of the names of this package's functions.
var packagePath = func() string {
	pc, _, _, _ := runtime.Caller(0)
	name := runtime.FuncForPC(pc).Name()
	slash := strings.LastIndexByte(name, '/')
	return name[:slash+strings.IndexByte(name[slash:], '.')+1]
}()
