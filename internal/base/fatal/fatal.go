// Package fatal ends the process after a panic under the lock of a host's core.
//
// Such code runs on the goroutines of the program, which may recover from a panic, as net/http does.
// The core would then stay locked, in a process that looks healthy. Unlocking it would not help,
// because gVisor releases many locks of its own without defer. So every function that acquires a
// core's lock for the program does this:
//
//	core.Lock()
//	defer fatal.OnPanic()
package fatal

import (
	"fmt"
	"runtime/debug"
)

// OnPanic calls Exit if the goroutine is panicking. It must be the deferred function itself.
func OnPanic() {
	if v := recover(); v != nil {
		Exit(v)
	}
}

// Exit ends the process with the value of a panic and the caller's stack, and never returns. In a
// deferred function, that stack still has the frames that have panicked.
func Exit(v any) {
	message := fmt.Sprintf("%v\n\nringtail: a host cannot continue after a panic under the lock of its core, on %s", v, debug.Stack())
	go panic(message) // nothing can recover on a new goroutine
	select {}
}
