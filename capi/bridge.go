//go:build linux

package main

/*
#cgo CFLAGS: -I${SRCDIR}/include
#include <stdlib.h>
#include "bridge.h"
*/
import "C"

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime/cgo"
	"syscall"
	"time"
	"unsafe"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/draining"
)

// ringtail_call executes a call of the program. It returns 0 or an error number, and for EXIT the status that replaces 0.
//
//export ringtail_call
func ringtail_call(c *C.struct_call) C.int {
	switch c.verb {
	case C.INIT:
		t, err := self.newThread(getenv)
		if err != nil {
			fmt.Fprintln(os.Stderr, "demi_init:", err) // the program gets only a number
			return C.int(syscall.EINVAL)
		}
		c.thread = C.uintptr_t(cgo.NewHandle(t))
		c.timeout = C.int64_t(self.exitLimit())
		return 0
	case C.EXIT:
		err := self.exit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "libdemikernel: at exit:", err)
		}
		return C.int(draining.ExitStatus(err))
	}
	err := execute(cgo.Handle(c.thread).Value().(*thread), c)
	if self.exiting.Load() {
		select {} // another thread has closed the sockets, and ends the process: the program must not see that as an error
	}
	return errno(err)
}

func execute(t *thread, c *C.struct_call) (err error) {
	qd, addr := int(c.qd), netip.AddrPortFrom(netip.AddrFrom4(*(*[4]byte)(unsafe.Pointer(&c.ip))), uint16(c.port))
	var id token
	var r result
	if (c.verb == C.WAIT_ANY || c.verb == C.WAIT_NEXT) && c.timeout == 0 {
		t.polls.Do(self.spareProcessor)
	}
	switch c.verb {
	case C.END_THREAD:
		self.endThread(t)
		cgo.Handle(c.thread).Delete()
	case C.SOCKET:
		qd, err = t.socket(c.n == syscall.SOCK_DGRAM)
		c.qd = C.int(qd)
	case C.BIND:
		err = t.bind(qd, addr)
	case C.LISTEN:
		err = t.listen(qd, int(c.n))
	case C.CLOSE:
		err = self.close(t, qd)
	case C.LOCAL_NAME:
		addr, err = t.lib.LocalAddr(t.queue(qd).qd)
		setAddr(c, addr)
	case C.PEER_NAME:
		addr, err = t.lib.PeerAddr(t.queue(qd).qd)
		setAddr(c, addr)
	case C.SET_LINGER:
		err = t.lib.SetOption(t.queue(qd).qd, api.Linger(time.Duration(c.n)*time.Second))
	case C.GET_LINGER:
		var seconds int
		seconds, err = t.linger(qd)
		c.n = C.int(seconds)
	case C.ACCEPT:
		id, err = t.accept(qd)
	case C.CONNECT:
		id, err = t.connect(qd, addr)
	case C.PUSH:
		id, err = push(t, c, netip.AddrPort{})
	case C.PUSH_TO:
		id, err = push(t, c, addr)
	case C.POP:
		id, err = t.pop(qd)
	case C.WAIT_ANY:
		var offset int
		offset, err = t.waitAny(unsafe.Slice((*token)(c.items), c.count), time.Duration(c.timeout), &r)
		c.n = C.int(offset)
	case C.WAIT_NEXT:
		err = t.waitNext(time.Duration(c.timeout), &r)
	}
	c.token = C.demi_qtoken_t(id)
	if r.token != 0 {
		setResult(c, &r)
	}
	return err
}

// push pushes the segments of a call. The address may be zero.
func push(t *thread, c *C.struct_call, to netip.AddrPort) (token, error) {
	segs := make([][]byte, 0, C.DEMI_SGARRAY_MAXSIZE)
	for _, v := range unsafe.Slice((*syscall.Iovec)(c.items), c.count) {
		segs = append(segs, unsafe.Slice(v.Base, v.Len))
	}
	return t.push(int(c.qd), segs, to)
}

// setResult passes a result to C, and frees its memory.
func setResult(c *C.struct_call, r *result) {
	c.token, c.qd, c.accepted, c.error = C.demi_qtoken_t(r.token), C.int(r.qd), C.int(r.accepted), errno(r.err)
	setAddr(c, r.from)
	switch {
	case r.err != nil:
		c.opcode = C.DEMI_OPC_FAILED
	case r.opcode == api.OpAccept:
		c.opcode = C.DEMI_OPC_ACCEPT
	case r.opcode == api.OpConnect:
		c.opcode = C.DEMI_OPC_CONNECT
	case r.opcode == api.OpPush:
		c.opcode = C.DEMI_OPC_PUSH
	case r.opcode == api.OpPop:
		c.opcode = C.DEMI_OPC_POP
		size := C.size_t(r.sga.Len())
		c.popped = (*C.struct_memory)(C.malloc(C.sizeof_struct_memory + size))
		c.popped.size = size
		r.sga.Append(unsafe.Slice((*byte)(unsafe.Pointer(c.popped)), C.sizeof_struct_memory+size)[:C.sizeof_struct_memory])
	}
	r.sga.Free()
}

func setAddr(c *C.struct_call, a netip.AddrPort) {
	if a.Addr().Is4() {
		*(*[4]byte)(unsafe.Pointer(&c.ip)), c.port = a.Addr().As4(), C.uint16_t(a.Port())
	}
}

// errno returns Demikernel's number for an error.
func errno(err error) C.int {
	if err == nil {
		return 0
	}
	number, ok := errors.AsType[syscall.Errno](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		number = syscall.ETIMEDOUT
	case number == syscall.ECANCELED: // the queue was closed
		number = syscall.EBADF
	case !ok:
		number = syscall.EIO
	}
	return C.int(number)
}

// getenv reads a variable from C's environment. Go has a copy, which lacks what the program has set since it was made.
func getenv(name string) (string, bool) {
	n := C.CString(name)
	defer C.free(unsafe.Pointer(n))
	value := C.getenv(n)
	return C.GoString(value), value != nil
}
