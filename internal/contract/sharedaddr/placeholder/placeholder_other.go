//go:build !linux

package placeholder

import "errors"

// A Placeholder exists only on Linux.
type Placeholder struct{}

// New fails with errors.ErrUnsupported.
func New(fd int, drop Packets) (*Placeholder, error) { return nil, errors.ErrUnsupported }

// Update does nothing.
func (*Placeholder) Update(drop Packets) error { return nil }

// Close does nothing.
func (*Placeholder) Close() error { return nil }
