package preempt

import (
	"runtime"
	"strings"
)

// IsProgramsRead reports whether code outside of the test files interprets the bytes of the read
// that the simulator is executing for the caller. Such code has to cope with any part of a message.
//
// Passing through that code isn't enough. A method Read may return any part of a message, so the
// duty lies with its caller, and a test may rely on localhost. Likewise, io.Copy only relays the
// parts, perhaps to a test.
func IsProgramsRead() bool {
	var buffer [stackDepth]uintptr
	var stack []runtime.Frame
	frames := runtime.CallersFrames(buffer[:runtime.Callers(0, buffer[:])])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		stack = append(stack, f)
	}
	return isProgramsRead(stack)
}

// isProgramsRead is IsProgramsRead for a stack that begins with its innermost frame.
func isProgramsRead(stack []runtime.Frame) bool {
	var outermost, callee runtime.Frame // the former is outside of the test files
	for _, f := range stack {
		switch {
		case f.Function == "io.copyBuffer":
			return false
		case !InProgram(f.Function, f.File):
		case !strings.HasSuffix(f.File, "_test.go"):
			outermost = f
		case !isRead(f): // otherwise it's a test's wrapper, through which the program may read
			return outermost.Function != "" && !isRead(callee)
		}
		callee = f
	}
	return outermost.Function != "" && !isRead(outermost)
}

func isRead(f runtime.Frame) bool { return strings.HasSuffix(f.Function, ".Read") }
