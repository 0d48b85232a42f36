//go:build !linux

package peer

import (
	"errors"
	"os/exec"
)

func startGroup(*exec.Cmd) error { return errors.ErrUnsupported }
func killGroup(*exec.Cmd)        {}
