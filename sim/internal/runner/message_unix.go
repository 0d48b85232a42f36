//go:build unix

package runner

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// childDescriptor is the number that the first of Cmd.ExtraFiles has in the child.
const childDescriptor = 3

// passPipe lets a child inherit a pipe, and returns the value of pipeVariable.
func passPipe(c *exec.Cmd, pipe *os.File) (value string) {
	c.ExtraFiles = []*os.File{pipe}
	return strconv.Itoa(childDescriptor)
}

// openParentPipe returns the pipe of passPipe in the child, and otherwise nil.
func openParentPipe(value string) *os.File {
	if value == "" {
		return nil
	}
	syscall.CloseOnExec(childDescriptor)
	return os.NewFile(childDescriptor, "parent")
}
