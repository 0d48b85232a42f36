package fastpath

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
	"unsafe"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// This file has everything of this package that depends on gVisor's unexported fields. Most of a connection's state
// is in exported types inside of them, whose fields the compiler checks.

// ErrLayout is returned if gVisor's private types differ from those that this package supports.
var ErrLayout = errors.New("fastpath: unexpected layout of gVisor's TCP")

// Supported returns ErrLayout if the linked gVisor has another layout. Then the fast path cannot be
// used.
func Supported() error { return errFieldPaths }

// state has pointers to the state of a connection inside gVisor. A tag is the path to the field,
// from tcp.Endpoint on.
type state struct {
	snd             *tcp.TCPSenderState           `at:"snd TCPSenderState"`
	rcv             *tcp.TCPReceiverState         `at:"rcv TCPReceiverState"`
	rcvWnd          *seqnum.Size                  `at:"rcv rcvWnd"` // the window that was last sent to the peer, from rcvWndAt on
	rcvWndAt        *seqnum.Value                 `at:"rcv rcvWUP"`
	sendBuffer      *tcp.TCPSndBufState           `at:"sndQueueInfo TCPSndBufState"`
	rtt             *tcp.TCPRTTState              `at:"snd rtt TCPRTTState"`
	minRTO          *time.Duration                `at:"snd minRTO"`
	maxRTO          *time.Duration                `at:"snd maxRTO"`
	recovery        *tcpip.CongestionControlState `at:"snd state"`
	congestion      congestionControl             `at:"snd cc"`
	writeList       *unsafe.Pointer               `at:"snd writeList writeList head"` // the first segment that gVisor has to send, or that is not acknowledged
	writeListEnd    *unsafe.Pointer               `at:"snd writeList writeList tail"`
	segmentQueue    *unsafe.Pointer               `at:"segmentQueue list head"` // the first that gVisor has not processed
	segmentQueueEnd *unsafe.Pointer               `at:"segmentQueue list tail"`
	rcvQueue        *unsafe.Pointer               `at:"rcvQueue head"` // the first that the program has not read
	rcvQueueEnd     *unsafe.Pointer               `at:"rcvQueue tail"`
	route           **stack.Route                 `at:"route"`
	stack           **stack.Stack                 `at:"stack"`
	gso             *stack.GSO                    `at:"gso"`

	memory     *int32               `at:"rcvMemUsed value"` // memory of received data that is not read
	rcvWndUsed *int                 `at:"rcv prevBufUsed"`  // unread bytes when the window was last sent
	amss       *uint16              `at:"amss"`             // the longest segment that the peer may send
	lastACKAt  *tcpip.MonotonicTime `at:"rcv lastRcvdAckTime"`
	recentTSAt *tcpip.MonotonicTime `at:"recentTSTime"`

	probes      *int                 `at:"keepalive unacked"`
	idle        *time.Duration       `at:"keepalive idle"`
	probeState  *int                 `at:"keepalive timer state"`
	probeTarget *tcpip.MonotonicTime `at:"keepalive timer target"`
	probeClock  *tcpip.MonotonicTime `at:"keepalive timer clockTarget"`
}

// congestionControl is the method that the fast path needs of gVisor's congestion control.
type congestionControl interface {
	Update(packetsAcked int, rtt time.Duration, at tcpip.MonotonicTime)
}

// A fieldPath is the path to a field of gVisor, for one field of state.
type fieldPath struct {
	target uintptr   // the field's offset in state
	steps  []uintptr // offsets; a pointer is followed after each but the last
	typ    reflect.Type
}

var fieldPaths, errFieldPaths = findFields(reflect.TypeFor[tcp.Endpoint]())

// Offsets of the flags and the sequence number in a segment to be sent. While the flags are 0,
// gVisor may merge other segments into it.
var segmentFlags, segmentNumber uintptr

// timeWaitTimer is the path to the timer that ends TIME-WAIT.
var timeWaitTimer fieldPath

func findFields(endpoint reflect.Type) (plan []fieldPath, err error) {
	for field := range reflect.TypeFor[state]().Fields() {
		p, err := find(endpoint, strings.Fields(field.Tag.Get("at")))
		if err == nil && !matches(field.Type, p.typ) {
			err = fmt.Errorf("%w: %s is a %v", ErrLayout, field.Tag, p.typ)
		}
		if err != nil {
			return nil, err
		}
		p.target = field.Offset
		plan = append(plan, p)
	}
	flags, err := find(endpoint, []string{"snd", "writeNext", "flags"})
	number, err2 := find(endpoint, []string{"snd", "writeNext", "sequenceNumber"})
	timer, err3 := find(endpoint, []string{"timeWaitTimer"})
	switch {
	case err != nil || err2 != nil || err3 != nil:
		return nil, cmp.Or(err, err2, err3)
	case timer.typ != reflect.TypeFor[tcpip.Timer]():
		return nil, fmt.Errorf("%w: timeWaitTimer is a %v", ErrLayout, timer.typ)
	case flags.typ != reflect.TypeFor[header.TCPFlags]() || number.typ != reflect.TypeFor[seqnum.Value]():
		return nil, fmt.Errorf("%w: a segment has other flags, or another number", ErrLayout)
	}
	segmentFlags, segmentNumber = flags.steps[len(flags.steps)-1], number.steps[len(number.steps)-1]
	timeWaitTimer = timer
	return plan, nil
}

// setFlagsAndSeq sets the flags and the sequence number of the segment that was written last. gVisor
// then merges no other segment into it.
func (s *state) setFlagsAndSeq(flags header.TCPFlags, number seqnum.Value) {
	*(*header.TCPFlags)(unsafe.Add(*s.writeListEnd, segmentFlags)) = flags
	*(*seqnum.Value)(unsafe.Add(*s.writeListEnd, segmentNumber)) = number
}

// find returns the path to a nested field, by the names on the way to it.
func find(t reflect.Type, names []string) (p fieldPath, err error) {
	p.steps = []uintptr{0}
	for _, name := range names {
		if t.Kind() == reflect.Pointer {
			p.steps, t = append(p.steps, 0), t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return p, fmt.Errorf("%w: %v is no struct", ErrLayout, t)
		}
		f, ok := t.FieldByName(name)
		if !ok || len(f.Index) != 1 {
			return p, fmt.Errorf("%w: field %s of %v", ErrLayout, name, t)
		}
		p.steps[len(p.steps)-1] += f.Offset
		t = f.Type
	}
	p.typ = t
	return p, nil
}

// matches reports whether a field of state can point to a field of gVisor of type typ, or hold its
// value.
func matches(field, typ reflect.Type) bool {
	if field.Kind() == reflect.Interface {
		return typ.Kind() == reflect.Interface && typ.Implements(field)
	}
	to := field.Elem()
	switch to.Kind() {
	case reflect.UnsafePointer:
		return typ.Kind() == reflect.Pointer
	case reflect.Int, reflect.Int32:
		return typ.Kind() == to.Kind()
	}
	return typ == to
}

// in returns the address of the field in an endpoint.
func (p *fieldPath) in(ep *tcp.Endpoint) unsafe.Pointer {
	at := unsafe.Add(unsafe.Pointer(ep), p.steps[0])
	for _, offset := range p.steps[1:] {
		at = unsafe.Add(*(*unsafe.Pointer)(at), offset)
	}
	return at
}

// senderOf returns the sender's state of a connection, which is the first field of state.
func senderOf(ep *tcp.Endpoint) *tcp.TCPSenderState {
	return (*tcp.TCPSenderState)(fieldPaths[0].in(ep))
}

// receiverOf returns the receiver's state of a connection, which is the second field of state.
func receiverOf(ep *tcp.Endpoint) *tcp.TCPReceiverState {
	return (*tcp.TCPReceiverState)(fieldPaths[1].in(ep))
}

// receiveWindowOf returns the receive window of a connection: the third field of state, and the fourth.
func receiveWindowOf(ep *tcp.Endpoint) (size *seqnum.Size, at *seqnum.Value) {
	return (*seqnum.Size)(fieldPaths[2].in(ep)), (*seqnum.Value)(fieldPaths[3].in(ep))
}

func timeWaitTimerOf(ep *tcp.Endpoint) tcpip.Timer { return *(*tcpip.Timer)(timeWaitTimer.in(ep)) }

func stateOf(ep *tcp.Endpoint) (s state) {
	for _, p := range fieldPaths {
		at := p.in(ep)
		if p.typ.Kind() == reflect.Interface {
			s.congestion, _ = reflect.NewAt(p.typ, at).Elem().Interface().(congestionControl)
			continue
		}
		*(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(&s), p.target)) = at
	}
	return s
}
