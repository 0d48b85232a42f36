//go:build !linux

package sandbox

import "errors"

func runCommand([]string, int, func(string, func()) error) (int, error) {
	return 0, errors.New("only Linux has namespaces for a command: start a virtual machine, with --hal vm:PATH")
}
