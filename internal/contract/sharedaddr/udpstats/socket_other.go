//go:build !linux

package udpstats

// Only on Linux can a host share the kernel's addresses.

func drops(fd int) uint64  { return 0 }
func hasPeer(fd int) bool  { return false }
func firstSize(fd int) int { return 0 }
