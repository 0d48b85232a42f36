// Package settle runs gVisor's TCP within the turn: when Settle returns, every segment that was
// delivered to the stack has been processed.
//
// gVisor hands received segments to processor goroutines, one per P, and has no call that waits for
// them. A host that runs in turns needs one: the effects of what a turn delivers (data to read,
// ACKs to send) must be there within that turn.
//
//	s, err := settle.Inline(st) // right after stack.New, before any traffic
//	if err != nil {
//		s = settle.Barrier(st) // an unknown gVisor
//	}
//	…deliver packets, call endpoints, run timers…
//	s.Settle()
//	…
//	s.Close() // before st.Close
//
// The rule that makes both implementations sound: call Settle after every call into the stack. The
// stack has no goroutine besides the processors, so its code runs only in device delivery, clock callbacks and
// calls of the application. So a turn needs one place for Settle.
//
// Note: no other code may pause, save or restore a settled stack. gVisor's Pause would wait for
// goroutines that have ended.
package settle

import (
	"crypto/fips140"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"

	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// NewStack is stack.New for programs that run with GODEBUG=fips140=only. There SHA-1 panics, and
// gVisor's TCP uses it for SYN cookies: one acknowledgement to a listening port would end the
// process. NewStack allows SHA-1 to the goroutines that gVisor starts, and Settle allows it too.
// FIPS 140 is not about SYN cookies: one lives for seconds, and protects nothing but a place in a
// queue.
func NewStack(o stack.Options) (st *stack.Stack) {
	fips140.WithoutEnforcement(func() { st = stack.New(o) })
	return st
}

// A Settler belongs to one stack. Only one goroutine at a time may use it.
type Settler interface {
	// Settle processes the segments that the stack has received.
	Settle()
	// Close prepares the stack for its own Close. Call it after the last Settle.
	Close()
	// Name is "inline" or "barrier".
	Name() string
}

// Tested is the version of gVisor that this module selects. Inline was tested with it.
const Tested = "v0.0.0-20260905035102-160fafc42237"

// Newer is a version that a program may select because another module needs it: the newest that the
// module's version of Go accepts. Inline was tested with it, too.
const Newer = "v0.0.0-20260915211658-a6f909f08a72"

// Version returns the version of gVisor that is linked into this program, and whether Inline was
// tested with it. The version is "" if it cannot be determined.
func Version() (version string, tested bool) {
	info, _ := debug.ReadBuildInfo()
	file, _ := runtime.FuncForPC(reflect.ValueOf(tcp.NewProtocol).Pointer()).FileLine(0)
	version = versionOf(info, file)
	return version, version == Tested || version == Newer
}

// versionOf returns the version from the build's list of modules. If that is missing, as in test
// binaries, it uses the path of a source file: the module cache has the version in it, also with
// -trimpath.
func versionOf(info *debug.BuildInfo, file string) string {
	if info != nil {
		for _, m := range info.Deps {
			if m.Path == module && m.Replace != nil {
				return m.Version + " (replaced)"
			}
			if m.Path == module {
				return m.Version
			}
		}
	}
	_, rest, _ := strings.Cut(file, module+"@")
	version, _, _ := strings.Cut(rest, "/")
	return version
}

const module = "gvisor.dev/gvisor"

// Stop ends the processor goroutines of a stack whose TCP endpoints will never get a segment, by exported calls only. Its Settler
// has nothing to do.
func Stop(st *stack.Stack) Settler {
	proto := st.TransportProtocolInstance(tcp.ProtocolNumber)
	proto.Close()
	proto.Wait()
	return stopped{}
}

type stopped struct{}

func (stopped) Settle()      {}
func (stopped) Close()       {}
func (stopped) Name() string { return "inline" }

// barrier keeps the stack paused, and resumes it only during Settle. gVisor's Pause stops each
// processor when its queue is empty.
type barrier struct{ st *stack.Stack }

// Barrier returns a Settler that uses gVisor's exported Pause and Resume. Settle takes about 1 µs,
// more with more Ps, and much more on a locked thread.
func Barrier(st *stack.Stack) Settler {
	st.Pause()
	return barrier{st}
}

// Settle resumes and pauses twice: a processor that was paused first may get work from one that was
// paused later (a segment of a closing endpoint is delivered again to another endpoint).
func (b barrier) Settle() {
	for range 2 {
		b.st.Resume()
		b.st.Pause()
	}
}

func (b barrier) Close()       { b.st.Resume() }
func (b barrier) Name() string { return "barrier" }
