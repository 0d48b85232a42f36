package netlab

import (
	"errors"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// DoWithout is [Namespace.Do] on a thread that lacks a capability, such as unix.CAP_NET_ADMIN.
func (n *Namespace) DoWithout(capability int, f func() error) error {
	return n.Do(func() error {
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var all [2]unix.CapUserData
		if err := unix.Capget(&header, &all[0]); err != nil {
			return err
		}
		fewer := all
		fewer[capability/32].Effective &^= 1 << (capability % 32)
		if err := unix.Capset(&header, &fewer[0]); err != nil {
			return err
		}
		return errors.Join(f(), unix.Capset(&header, &all[0]))
	})
}

// ForbidFamily makes socket(2) refuse an address family to the calling goroutine and its child
// processes, as a kernel without that family does. A filter cannot be removed, so the goroutine
// stays locked to its thread, which ends with it.
func ForbidFamily(family uint32) error {
	runtime.LockOSThread()
	const (
		load    = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		ifEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K

		// These are offsets in struct seccomp_data on a little-endian machine.
		atCall          = 0
		atFirstArgument = 16
	)
	filter := []unix.SockFilter{
		{Code: load, K: atCall},
		{Code: ifEqual, K: unix.SYS_SOCKET, Jf: 3},
		{Code: load, K: atFirstArgument},
		{Code: ifEqual, K: family, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EAFNOSUPPORT)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0,
		uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		return errno
	}
	return nil
}
