package server

import (
	"cmp"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

// This file chooses the default of MaxBufferedBytes.

const (
	// defaultHostMemory is the default of the host's Limits.Memory.
	defaultHostMemory = 1 << 30
	// minDefaultShare is the least that a core gets by default.
	minDefaultShare = 128 << 20
)

// defaultShare returns a core's share of the default limit. hostMemory is the host's Limits.Memory,
// or 0. All sizes are in bytes.
func defaultShare(hostMemory int, processLimit int64, cores int) int {
	limit := min(int64(cmp.Or(hostMemory, defaultHostMemory)), processLimit/4)
	return max(int(limit)/cores, minDefaultShare)
}

// processLimit returns the lower of the memory limits of Go and of the cgroup. In virtual time it
// ignores both, because a simulation must not depend on the machine.
func processLimit(now time.Time) int64 {
	if hrtimer.IsVirtual(now) {
		return math.MaxInt64
	}
	return min(debug.SetMemoryLimit(-1), cgroupLimit(os.DirFS("/")))
}

// cgroupLimit returns the lowest memory limit of the process's cgroup and its ancestors, or
// math.MaxInt64 if there is none. root is the machine's file system. See cgroups(7).
func cgroupLimit(root fs.FS) int64 {
	limit := int64(math.MaxInt64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has the file
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		switch controllers {
		case "": // version 2
			limit = min(limit, lowestLimit(root, "sys/fs/cgroup", group, "memory.max"))
		case "memory":
			limit = min(limit, lowestLimit(root, "sys/fs/cgroup/memory", group, "memory.limit_in_bytes"))
		}
	}
	return limit
}

// lowestLimit reads a file of a group and of its ancestors. Some of them may be missing, because a
// container can have its own group at the mount point.
func lowestLimit(root fs.FS, mount, group, file string) int64 {
	limit := int64(math.MaxInt64)
	for dir := path.Join("/", group); ; dir = path.Dir(dir) {
		text, _ := fs.ReadFile(root, path.Join(mount, dir, file))
		if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil { // or "max"
			limit = min(limit, n)
		}
		if dir == "/" {
			return limit
		}
	}
}
