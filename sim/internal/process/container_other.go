//go:build !linux || !(amd64 || arm64)

package process

type fileLock struct{}

func (*Container) inspect(*call) {}

func isReady(int, bool) bool { return false }

// ListensOnMachine returns false, because no process can be contained on this platform.
func ListensOnMachine() bool { return false }
