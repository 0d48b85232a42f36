package workaround

import (
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"gvisor.dev/gvisor/pkg/sync"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// This file has everything of this package that depends on gVisor's unexported fields. The first two lead to exported
// types, whose fields the compiler checks.
var (
	sender, errSender          = find[tcp.Endpoint, tcp.TCPSenderState]("snd", "TCPSenderState")
	receiver, errReceiver      = find[tcp.Endpoint, tcp.TCPReceiverState]("rcv", "TCPReceiverState")
	window, errWindow          = find[tcp.Endpoint, seqnum.Size]("rcv", "rcvWnd") // that was last sent, from windowStart on
	windowStart, errStart      = find[tcp.Endpoint, seqnum.Value]("rcv", "rcvWUP")
	timeWaitTimer, errTimeWait = find[tcp.Endpoint, tcpip.Timer]("timeWaitTimer")

	errLayout = errors.Join(errSender, errReceiver, errWindow, errStart, errTimeWait)
)

// The fields for SetRouteTable, which does not depend on the fields of TCP.
var (
	routeTable, errRouteTable = find[stack.Stack, tcpip.RouteList]("routeTable")
	routeMu, errRouteMu       = find[stack.Stack, sync.RWMutex]("routeMu", "mu")

	errRouteLayout = errors.Join(errRouteTable, errRouteMu)
)

// Supported returns an error if the linked gVisor has other fields. Then the functions for connections do nothing.
func Supported() error { return errLayout }

// A field is the path from an S to a field of type T: offsets, with a pointer to follow after each but the last.
type field[S, T any] []uintptr

// find returns the path to a nested field, by the names on the way to it.
func find[S, T any](names ...string) (field[S, T], error) {
	t, path := reflect.TypeFor[S](), field[S, T]{0}
	for _, name := range names {
		if t.Kind() == reflect.Pointer {
			path, t = append(path, 0), t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return nil, fmt.Errorf("%v is no struct", t)
		}
		f, ok := t.FieldByName(name)
		if !ok || len(f.Index) != 1 {
			return nil, fmt.Errorf("%v has no field %s", t, name)
		}
		path[len(path)-1] += f.Offset
		t = f.Type
	}
	if t != reflect.TypeFor[T]() {
		return nil, fmt.Errorf("field %v is a %v", names, t)
	}
	return path, nil
}

// of returns the field of s.
func (f field[S, T]) of(s *S) *T {
	at := unsafe.Add(unsafe.Pointer(s), f[0])
	for _, offset := range f[1:] {
		at = unsafe.Add(*(*unsafe.Pointer)(at), offset)
	}
	return (*T)(at)
}
