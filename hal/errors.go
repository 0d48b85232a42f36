package hal

import (
	"errors"
	"fmt"
)

// Errors of this package. Compare them with [errors.Is].
var (
	// ErrClosed is returned after Close by every call that needs an open device.
	ErrClosed = errors.New("hal: the device is closed")

	// ErrShortBurst is returned by Rx and Alloc if the burst is too short for a
	// packet.
	ErrShortBurst = errors.New("hal: the burst is shorter than Info.MaxChain")

	// ErrTooLong is returned by Alloc for a packet that the device can never send.
	ErrTooLong = errors.New("hal: packet longer than the device can send")

	// ErrSpec is wrapped by every error about the text of a spec.
	ErrSpec = errors.New("bad device spec")

	// ErrNotSupported is wrapped by errors that report a feature missing from the system, the build
	// or the device. The wrapping error names the feature and how to get it.
	ErrNotSupported = fmt.Errorf("not supported here: %w", errors.ErrUnsupported)
)
