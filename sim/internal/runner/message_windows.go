package runner

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// passPipe lets a child inherit a pipe, and returns the value of pipeVariable. The handles of os.Pipe are inheritable.
func passPipe(c *exec.Cmd, pipe *os.File) (value string) {
	c.SysProcAttr = &syscall.SysProcAttr{AdditionalInheritedHandles: []syscall.Handle{syscall.Handle(pipe.Fd())}}
	return strconv.FormatUint(uint64(pipe.Fd()), 10)
}

// openParentPipe returns the pipe of passPipe in the child, and otherwise nil.
func openParentPipe(value string) *os.File { return inheritedFile(value) }
