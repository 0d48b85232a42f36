//go:build !linux

package sandbox

import (
	"context"
	"errors"
	"syscall"
)

func (*Sandbox) runCommand(context.Context, []string) (int, error) {
	return 0, errors.New("the sandbox can run a command only on Linux; on this system it serves a virtual machine, with --hal vm:PATH")
}

func raise(syscall.Signal) {}
