// Package unexported gives access to the unexported fields of gVisor's structs. It looks a field up
// by name and checks its type, so that a changed layout causes an error instead of corrupting
// memory.
//
//	field, err := unexported.Find[stack.Stack, tcpip.RouteList]("routeTable")
//	…
//	routes := field.Of(st)
package unexported

import (
	"fmt"
	"reflect"
	"unsafe"
)

// A Field is the path from an S to a field of type T. It consists of byte offsets. Each offset but
// the last locates a pointer, which the path follows.
type Field[S, T any] []uintptr

// Find returns the path to the nested field that names leads to. It returns an error if S has no
// such field, or if the field is not a T.
func Find[S, T any](names ...string) (Field[S, T], error) {
	t := reflect.TypeFor[S]()
	path := Field[S, T]{0}
	for _, name := range names {
		if t.Kind() == reflect.Pointer {
			path = append(path, 0)
			t = t.Elem()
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

// Of returns the address of the field in s. The pointers on the path must not be nil.
func (f Field[S, T]) Of(s *S) *T {
	at := unsafe.Add(unsafe.Pointer(s), f[0])
	for _, offset := range f[1:] {
		at = unsafe.Add(*(*unsafe.Pointer)(at), offset)
	}
	return (*T)(at)
}

// Value returns a field of the struct that s points to, for a type that the caller cannot import.
// The exported methods of the result can be called. It returns an error if there is no such field.
func Value(s reflect.Value, name string) (reflect.Value, error) {
	if s.Kind() != reflect.Pointer || s.Elem().Kind() != reflect.Struct {
		return reflect.Value{}, fmt.Errorf("%v is no pointer to a struct", s.Type())
	}
	f := s.Elem().FieldByName(name)
	if !f.IsValid() {
		return reflect.Value{}, fmt.Errorf("%v has no field %s", s.Type(), name)
	}
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem(), nil
}
