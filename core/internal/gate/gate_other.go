//go:build !linux

package gate

import (
	"errors"
	"net/netip"
)

// A Gate exists only on Linux, because no other system has a device that shares the kernel's addresses.
type Gate struct{}

// A Port exists only on Linux.
type Port struct{}

// Open returns a gate that takes no port.
func Open(Config) *Gate { return new(Gate) }

// IsOffered returns false.
func (*Gate) IsOffered(Scope) bool { return false }

// Add fails with errors.ErrUnsupported.
func (*Gate) Add(Listener) (*Port, error) { return nil, errors.ErrUnsupported }

// AddBeside fails with errors.ErrUnsupported.
func (*Gate) AddBeside(Listener) error { return errors.ErrUnsupported }

// IsUsable returns false.
func (*Port) IsUsable() bool { return false }

// Carry does nothing.
func (*Gate) Carry(...*Port) {}

// StopListening does nothing.
func (*Gate) StopListening(*Port) {}

// Linger does nothing.
func (*Gate) Linger(*Port) {}

// Remove does nothing.
func (*Gate) Remove(*Port) {}

// SetAddrs does nothing.
func (*Gate) SetAddrs([]netip.Addr) {}

// Fail does nothing.
func (*Gate) Fail(error) {}

// Close does nothing.
func (*Gate) Close() {}

// CheckOtherUsers returns nil.
func CheckOtherUsers(Scope) error { return nil }
