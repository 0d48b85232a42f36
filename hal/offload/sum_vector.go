//go:build (amd64 || arm64) && !race && !msan && !asan

package offload

import (
	"runtime"

	"golang.org/x/sys/cpu"
)

func init() {
	if cpu.X86.HasAVX2 || runtime.GOARCH == "arm64" { // every arm64 has NEON; SSE2 would gain half as much or less
		vectorFrom = minVector
	}
}

// sumBlocks returns the sum of the 32-bit words of b in little-endian order. The
// length of b is a multiple of 32, at least 64 and at most 1 GiB.
//
//go:noescape
func sumBlocks(b []byte) uint64

// copyBlocks copies src to dst, which is at least as long, and returns what
// sumBlocks returns for it.
//
//go:noescape
func copyBlocks(dst, src []byte) uint64
