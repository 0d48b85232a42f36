//go:build !linux

package plainnet

// ports is empty, because the overlay creates sockets only on Linux.
type ports struct{}
