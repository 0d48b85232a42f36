// Package rawcall makes Linux system calls that wait for no event, and bypasses Go's scheduler for
// them. Drivers use it while they hold a lock that a host's turn needs. During an ordinary system
// call Go may give the CPU away, and the caller then waits behind all runnable goroutines.
//
// The functions do not allocate. Their errors are of the type [syscall.Errno].
package rawcall
