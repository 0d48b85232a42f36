//go:build !linux || !(amd64 || arm64)

package process

// Supported reports whether this package knows the system calls of the platform.
const Supported = false

type fileTable struct{}

func newFileTable(Disk, func(string)) *fileTable { return nil }

func (*fileTable) close() {}

func (*fileTable) execute(*call) (result, errno uintptr, handled, lost bool) { return }
