// Package stackdepth measures how much goroutine stack a function needs.
//
// Servers run each handler on a new goroutine. Its stack has about 3 KB of room after Go has grown it
// once, and growing it again costs more than a whole write.
//
//	if need := stackdepth.Of(write); need > limit {
//
// The race detector, coverage and other architectures have other frames, so a limit doesn't apply to them.
package stackdepth

import (
	"runtime/debug"
	"sort"
	"unsafe"
)

// Of returns how many bytes of stack f needs, to within a small frame. It calls f up to a hundred times,
// each time on a new goroutine. It ignores a path that f takes only now and then, as when a pool is empty.
func Of(f func()) int {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector shrinks stacks
	return room(func() {}) - room(f)
}

// room returns the greatest depth in a stack of 32 KiB at which f runs without moving the stack.
func room(f func()) (bytes int) {
	sort.Search(2048, func(frames int) (moves bool) {
		for range 8 {
			if depth, moved := callBelow(frames, f); !moved {
				bytes = depth
				return false
			}
		}
		return true
	})
	return bytes
}

// callBelow calls f below a number of small frames, which have depth bytes together.
func callBelow(frames int, f func()) (depth int, moved bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		var top byte
		grow(0)
		before := addressOf(&top)
		bottom := descend(frames, f)
		depth, moved = int(before-bottom), addressOf(&top) != before
	}()
	<-done
	return depth, moved
}

//go:noinline
func grow(i int) byte {
	var b [20 << 10]byte
	return b[i]
}

// descend returns the address of the last frame.
//
//go:noinline
func descend(frames int, f func()) uintptr {
	if frames > 0 {
		return descend(frames-1, f)
	}
	var here byte
	f()
	return addressOf(&here)
}

//go:noinline
func addressOf(p *byte) uintptr { return uintptr(unsafe.Pointer(p)) }
