// Package fatal ends the process after a panic under the lock of a host's core.
//
// Such code runs on the goroutines of the program, which may recover from a panic, as net/http does.
// The core would then stay locked, in a process that looks healthy. Unlocking it would not help,
// because gVisor releases many locks of its own without defer. So a core embeds a [Guard], and every
// function that locks the core for the program does this:
//
//	core.Lock()
//	defer core.ExitOnPanic()
package fatal

import (
	"fmt"
	"runtime/debug"
)

// A Guard makes panics fatal. The zero value is ready for use.
type Guard struct {
	// Disabled lets panics pass. A simulation reports them as the failure of its run.
	Disabled bool
}

// ExitOnPanic ends the process if the goroutine is panicking, with the panic's value and stack. It must
// be the deferred function itself.
func (g *Guard) ExitOnPanic() {
	if g.Disabled {
		return
	}
	if v := recover(); v != nil {
		exit(v)
	}
}

func exit(v any) {
	message := fmt.Sprintf("%v\n\nringtail: a host cannot continue after a panic under the lock of its core, on %s", v, debug.Stack())
	go panic(message) // nothing can recover on a new goroutine
	select {}
}
