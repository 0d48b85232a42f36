//go:build !linux || !(amd64 || arm64)

package process

import "time"

//lint:ignore U1000 it is the type of a field that only Linux uses
type fileLock struct{}

//lint:ignore U1000 it is the type of a field that only Linux uses
type fileTimes struct{}

// SetFileTimes does nothing, because no process can be contained on this platform.
func (*Container) SetFileTimes(time.Time) {}

// RestoreFileTimes does nothing, like SetFileTimes.
func (*Container) RestoreFileTimes() {}

// SleepOnMachine does nothing, like SetFileTimes.
func (*Container) SleepOnMachine(time.Duration) {}

func (*Container) inspect(*call) (errno uintptr) { return 0 }

func isReady(int, bool) bool { return false }

// ListensOnMachine returns false, because no process can be contained on this platform.
func ListensOnMachine() bool { return false }
