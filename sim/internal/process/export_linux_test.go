//go:build amd64 || arm64

package process

// Execute executes a system call as the runtime's hook does. It reports a lost process instead of
// freezing the caller. The arguments must not point into a stack.
func (p *Process) Execute(number uintptr, args [6]uintptr) (result, errno uintptr, handled, lost bool) {
	return p.files.execute(&call{number: number, args: args})
}
