//go:build !linux || !(amd64 || arm64)

package process

//lint:ignore U1000 it is the type of a field that only Linux uses
type fileLock struct{}

func (*Container) inspect(*call) (errno uintptr) { return 0 }

func isReady(int, bool) bool { return false }

// ListensOnMachine returns false, because no process can be contained on this platform.
func ListensOnMachine() bool { return false }
