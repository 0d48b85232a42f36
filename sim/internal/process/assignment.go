package process

import "reflect"

// An assignment is the last one by a _test.go file to a variable of the program, or to a field of one. The
// command's rewriter generates the same unnamed type.
type assignment = struct {
	Name          string
	Shared, Value any        // pointers to the test's variable, and to a copy of the assigned value
	Own           func() any // returns a pointer to the variable in the caller's process
}

// inherit repeats an assignment of the test in the caller's process, if the value is plain. A map or a
// pointer would connect the processes, and hide that a crash loses memory.
func inherit(a *assignment) {
	value := reflect.ValueOf(a.Value).Elem()
	if !isPlain(value) {
		return
	}
	if own := ownPointer(a); own != nil && own != a.Shared {
		reflect.ValueOf(own).Elem().Set(value)
	}
}

// ownPointer returns nil for a field behind a pointer that is nil in the caller's process.
func ownPointer(a *assignment) any {
	defer func() { _ = recover() }()
	return a.Own()
}

// NotInherited returns the variables to which the test has assigned a value that processes do not inherit.
func NotInherited() (names []string) {
	for _, a := range records[assignment]() {
		if !isPlain(reflect.ValueOf(a.Value).Elem()) {
			names = append(names, a.Name)
		}
	}
	return names
}

// isPlain reports whether copies of v are independent of each other. A function counts as plain, because
// tests replace functions in order to observe all processes.
func isPlain(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.UnsafePointer, reflect.Map, reflect.Slice, reflect.Chan:
		return false
	case reflect.Interface:
		return v.IsNil() || isPlain(v.Elem())
	case reflect.Array:
		for i := range v.Len() {
			if !isPlain(v.Index(i)) {
				return false
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if !isPlain(v.Field(i)) {
				return false
			}
		}
	}
	return true
}
