//go:build !interleave

package loop

import (
	"sync"
	"sync/atomic"
)

// The loop shares state between goroutines only through these types. With the build tag
// "interleave", a test replaces them with types that let other goroutines run before each access.
type (
	mutex        = sync.Mutex
	atomicBool   = atomic.Bool
	atomicInt64  = atomic.Int64
	atomicUint32 = atomic.Uint32
)
