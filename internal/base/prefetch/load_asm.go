//go:build (amd64 || arm64) && !purego

package prefetch

// Supported is false if the functions of this package do nothing.
const Supported = true

func load(a Address, n uintptr)
