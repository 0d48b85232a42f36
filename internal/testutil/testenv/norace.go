//go:build !race

package testenv

// Race reports whether the race detector is enabled. Tests then take many times as long, and
// allocate more.
const Race = false
