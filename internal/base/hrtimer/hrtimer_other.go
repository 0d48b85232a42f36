//go:build !linux

package hrtimer

import "time"

// A Waker does nothing on this system.
type Waker struct{}

// WakeAfter does nothing.
func (*Waker) WakeAfter(time.Duration) error { return nil }

// Close does nothing.
func (*Waker) Close() {}
