//go:build !linux || !(amd64 || arm64)

package process

type fileLock struct{}

func (*Container) inspect(*call) (errno uintptr) { return 0 }

func isReady(int, bool) bool { return false }

// ListensOnMachine returns false, because no process can be contained on this platform.
func ListensOnMachine() bool { return false }
