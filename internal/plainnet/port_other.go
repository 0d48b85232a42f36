//go:build !linux

package plainnet

// ports is empty, because the overlay creates sockets only on Linux.
//
//lint:ignore U1000 only the field of Host names it
type ports struct{}
