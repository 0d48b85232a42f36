package memlimit

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

const cgroupMount = "sys/fs/cgroup"

// cgroupLimit returns the lowest memory limit of the process's cgroup and its ancestors, or None.
// root is the machine's file system. See cgroups(7).
func cgroupLimit(root fs.FS) int64 {
	limit := None
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has the file
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		switch {
		case controllers == "":
			limit = min(limit, version2Limit(root, group))
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			limit = min(limit, version1Limit(root, controllers, group))
		}
	}
	return limit
}

// version2Limit includes memory.high, above which the kernel throttles the process.
func version2Limit(root fs.FS, group string) int64 {
	limit := None
	for _, dir := range groupDirs(cgroupMount, group) {
		limit = min(limit, readLimit(root, dir+"/memory.max", ""))
		limit = min(limit, readLimit(root, dir+"/memory.high", ""))
	}
	return limit
}

// version1Limit includes the limits of the ancestors that a container cannot see.
func version1Limit(root fs.FS, controllers, group string) int64 {
	mount := path.Join(cgroupMount, controllers)
	if _, err := fs.Stat(root, mount); err != nil {
		mount = path.Join(cgroupMount, "memory")
	}
	limit := None
	for _, dir := range groupDirs(mount, group) {
		if inherited := readLimit(root, dir+"/memory.stat", "hierarchical_memory_limit "); inherited != None {
			return min(limit, inherited) // it covers this group and all its ancestors
		}
		limit = min(limit, readLimit(root, dir+"/memory.limit_in_bytes", ""))
	}
	return limit
}

// groupDirs returns the directories of a group and then of its ancestors. Some of them may be
// missing, because a container can have its own group at the mount point.
func groupDirs(mount, group string) []string {
	var dirs []string
	for dir := path.Join("/", group); dir != "/"; dir = path.Dir(dir) {
		dirs = append(dirs, mount+dir)
	}
	return append(dirs, mount)
}

// readLimit returns the number that follows prefix on a line of a file. It returns None if the file
// is missing or has no such number, for example because it contains "max".
func readLimit(root fs.FS, file, prefix string) int64 {
	text, _ := fs.ReadFile(root, file)
	for line := range strings.Lines(string(text)) {
		value, hasPrefix := strings.CutPrefix(strings.TrimSpace(line), prefix)
		if n, err := strconv.ParseInt(value, 10, 64); hasPrefix && err == nil {
			return n
		}
	}
	return None
}
