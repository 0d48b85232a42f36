//go:build !linux

package plainnet

// Install reports false, because the overlay creates sockets only on Linux.
func Install(func() *Host) bool { return false }

// KernelIndex returns 0 for the same reason.
func KernelIndex(string) int { return 0 }

// These types are empty for the same reason.
type (
	//lint:ignore U1000 only the field of Host names it
	ports struct{}
	//lint:ignore U1000 only the field of Host names it
	warnings struct{}
	//lint:ignore U1000 only the field of Host names it
	homeNamespace struct{}
)
