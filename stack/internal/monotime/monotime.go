// Package monotime makes values of gVisor's type tcpip.MonotonicTime, for a host
// with a clock of its own:
//
//	func (c clock) NowMonotonic() tcpip.MonotonicTime { return monotime.At(c.nanos()) }
//
// gVisor can make such a value from a number only by Add, which converts it to a time.Time. TCP reads
// the clock a dozen times for every packet, and Add would take 3 % of a busy server's time.
//
// Note: the fast conversion depends on the memory layout of the type. The layout is checked once,
// when the program starts. If gVisor has changed it, the package uses Add.
//
// Upstream cause (pkg/tcpip/tcpip.go): Add and Sub convert to time.Time in order to saturate on
// overflow. Proposed fix: Check for overflow with a comparison before adding.
package monotime

import (
	"time"
	"unsafe"

	"gvisor.dev/gvisor/pkg/tcpip"
)

// At returns the time ns nanoseconds after the zero of the clock.
func At(ns int64) tcpip.MonotonicTime {
	if !isNumber {
		return tcpip.MonotonicTime{}.Add(time.Duration(ns))
	}
	return *(*tcpip.MonotonicTime)(unsafe.Pointer(&ns))
}

// isNumber reports whether a tcpip.MonotonicTime is an int64 of nanoseconds in memory.
var isNumber = func() bool {
	var zero tcpip.MonotonicTime
	ns := int64(1<<40 + 1)
	return unsafe.Sizeof(zero) == unsafe.Sizeof(ns) && zero.Add(time.Duration(ns)) == *(*tcpip.MonotonicTime)(unsafe.Pointer(&ns))
}()
