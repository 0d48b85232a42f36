package inline

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"unsafe"

	"gvisor.dev/gvisor/pkg/sleep"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// This file depends on one unexported function of gVisor and on five field names. [Meter] reads two
// more fields. If the layout differs, New returns ErrLayout. If the function was renamed, linking
// fails. If its behaviour has changed, the tests of this package fail. Hosts use the barrier with
// an untested version (see Version).

// start is the main loop of gVisor's processors. A processor waits with a sleep.Sleeper for several
// flags, each a sleep.Waker. It handles the flags in the order in which they were asserted, and
// returns when it reaches the closing flag. It then removes all flags from the Sleeper. A flag that
// is asserted in the meantime stays asserted.
//
//go:linkname start gvisor.dev/gvisor/pkg/tcpip/transport/tcp.(*processor).start
func start(p unsafe.Pointer, wg *sync.WaitGroup)

// ErrLayout is returned if gVisor's private types differ from the types that this package expects.
var ErrLayout = errors.New("inline: unexpected layout of gVisor's TCP")

// An inlineProcessor runs the loop of one of gVisor's processors on the calling goroutine.
type inlineProcessor struct {
	processor   unsafe.Pointer
	sleeper     *sleep.Sleeper
	newEndpoint *sleep.Waker // asserted while endpoints wait to be processed
	closing     *sleep.Waker
	wg          sync.WaitGroup
	run         func() // calls start. It is stored so that Process does not allocate a closure
}

// New terminates the processor goroutines of st, and returns a Processor that runs their loop on
// the goroutine that calls Process. Call it right after stack.New. If it returns an error, the
// stack is unchanged.
//
// The stack must have been created with gVisor's own tcp.NewProtocol.
func New(st *stack.Stack) (Processor, error) {
	proto := st.TransportProtocolInstance(tcp.ProtocolNumber)
	if proto == nil {
		return nil, fmt.Errorf("%w: the stack has no TCP", ErrLayout)
	}
	l, err := layoutOf(reflect.TypeOf(proto))
	if err != nil {
		return nil, err
	}
	processors := (*[]struct{})(unsafe.Add(reflect.ValueOf(proto).UnsafePointer(), l.processors))
	if len(*processors) == 0 {
		return nil, fmt.Errorf("%w: no processors", ErrLayout)
	}
	// at returns the address of a field of the i-th processor.
	at := func(i int, field uintptr) unsafe.Pointer {
		return unsafe.Add(unsafe.Pointer(unsafe.SliceData(*processors)), uintptr(i)*l.size+field)
	}
	// Stop each goroutine with its own close waker, so that the dispatcher stays open. The
	// goroutine's deferred Done detaches the wakers. From then on, Assert is one atomic swap that
	// wakes no goroutine, and IsAsserted reports whether work is waiting.
	for i := range *processors {
		(*sleep.Waker)(at(i, l.closing)).Assert()
	}
	proto.Wait()
	for i := range *processors {
		(*sleep.Waker)(at(i, l.closing)).Clear()
	}
	// A single goroutine needs only one processor. That also makes the order of endpoints
	// independent of GOMAXPROCS.
	*processors = (*processors)[:1]
	in := &inlineProcessor{
		processor:   at(0, 0),
		sleeper:     (*sleep.Sleeper)(at(0, l.sleeper)),
		newEndpoint: (*sleep.Waker)(at(0, l.newEndpoint)),
		closing:     (*sleep.Waker)(at(0, l.closing)),
	}
	in.run = func() { start(in.processor, &in.wg) }
	return in, nil
}

// Process runs gVisor's loop until no endpoint has work. It is cheap if no work is waiting (see
// BenchmarkProcess).
func (in *inlineProcessor) Process() {
	for in.newEndpoint.IsAsserted() {
		in.sleeper.AddWaker(in.newEndpoint) // asserted, so first in the queue
		in.closing.Assert()
		in.sleeper.AddWaker(in.closing) // second: start returns on it
		in.wg.Add(1)
		fips140.WithoutEnforcement(in.run) // see NewStack
	}
}

// Close has nothing to undo: gVisor's Close and Wait work without goroutines.
func (in *inlineProcessor) Close()       {}
func (in *inlineProcessor) Name() string { return "inline" }

// A layout locates gVisor's processors and their fields. All values are in bytes.
type layout struct {
	processors uintptr // the offset of the slice of processors in the protocol
	size       uintptr // the size of a processor

	sleeper, newEndpoint, closing uintptr // offsets within a processor
}

// layoutOf returns the layout of gVisor's TCP protocol, or an error that wraps ErrLayout.
func layoutOf(protocol reflect.Type) (l layout, err error) {
	// field looks up a field and checks its type. It records the first failure in err.
	field := func(t reflect.Type, name string, ok func(reflect.Type) bool) reflect.StructField {
		f, found := t.FieldByName(name)
		// The offset of a promoted field is relative to the struct that contains it.
		if err == nil && (!found || len(f.Index) != 1 || !ok(f.Type)) {
			err = fmt.Errorf("%w: field %s of %v", ErrLayout, name, t)
		}
		if err != nil {
			f.Type = reflect.TypeFor[[]struct{}]() // lets later lookups fail without a panic
		}
		return f
	}
	isStruct := func(t reflect.Type) bool { return t.Kind() == reflect.Struct }
	isStructs := func(t reflect.Type) bool { return t.Kind() == reflect.Slice && isStruct(t.Elem()) }
	isWaker := func(t reflect.Type) bool { return t == reflect.TypeFor[sleep.Waker]() }
	isSleeper := func(t reflect.Type) bool { return t == reflect.TypeFor[sleep.Sleeper]() }

	if protocol.Kind() != reflect.Pointer || !isStruct(protocol.Elem()) {
		return l, fmt.Errorf("%w: the protocol is a %v", ErrLayout, protocol)
	}
	d := field(protocol.Elem(), "dispatcher", isStruct)
	if err != nil {
		return l, err
	}
	ps := field(d.Type, "processors", isStructs)
	p := ps.Type.Elem()
	l = layout{
		processors:  d.Offset + ps.Offset,
		size:        p.Size(),
		sleeper:     field(p, "sleeper", isSleeper).Offset,
		newEndpoint: field(p, "newEndpointWaker", isWaker).Offset,
		closing:     field(p, "closeWaker", isWaker).Offset,
	}
	return l, err
}
