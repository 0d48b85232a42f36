//go:build amd64 || arm64

package process

import (
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// fileTimes gives the files that the contained process changes the time of its clock. The kernel executes a call only
// after the container has seen it, so the time is corrected at the next call, before the process can ask for it.
type fileTimes struct {
	began int64     // by the machine's clock, in nanoseconds since 1970; 0: the files keep the machine's times
	paths [2]string // what the previous call may have changed; empty: nothing
	when  int64     // of that call, by the clock of the process
	dated datedFiles
}

// SetFileTimes gives TempDir, and each file that the process changes, the time of the process. now is that time.
func (c *Container) SetFileTimes(now time.Time) {
	const tick = 20 * time.Millisecond // the kernel takes the times of files from a coarse clock
	c.fileTimes = fileTimes{began: machineTime() - int64(tick), paths: [2]string{c.TempDir}, when: now.UnixNano()}
	c.fileTimes.dated = datedFiles{start: now, tempDir: c.TempDir}
}

// machineTime returns the machine's time in nanoseconds since 1970. The caller is in no process.
func machineTime() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_REALTIME, &now) // it fails only for an unknown clock
	return now.Nano()
}

// before is called in the process, before each of its system calls.
//
//go:norace
func (f *fileTimes) before(call *call) {
	if f.began == 0 {
		return
	}
	f.dated.addTarget(call)
	previous := *f
	if f.paths = changedBy(call); f.paths[0] != "" {
		f.when = time.Now().UnixNano()
	}
	if f.paths == previous.paths { // several writes in a row need only one correction
		return
	}
	defer Leave()()
	for _, path := range previous.paths {
		if path := ownCopy(path); path != "" && correctTime(path, previous.began, previous.when) {
			f.dated.add(path, false)
		}
	}
}

// ownCopy copies a string of another goroutine without showing that to the race detector.
//
//go:norace
func ownCopy(s string) string {
	b := make([]byte, len(s))
	for i := range b {
		b[i] = s[i]
	}
	return string(b)
}

// correctTime sets the times of a file or directory to when, if the kernel has set them since
// began. It reports whether it has changed them.
func correctTime(path string, began, when int64) bool {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil {
		return false // the call has failed
	}
	kind, changed := stat.Mode&unix.S_IFMT, stat.Mtim.Nano()
	if (kind == unix.S_IFREG || kind == unix.S_IFDIR) && began <= changed && changed <= machineTime() {
		now := unix.NsecToTimespec(when)
		// The call may fail, because only the owner of a file may set its times.
		return unix.UtimesNano(path, []unix.Timespec{now, now}) == nil
	}
	return false
}

// changedBy returns the files and directories whose time of modification a call may set.
func changedBy(c *call) (paths [2]string) {
	switch c.number {
	case unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_PWRITE64, unix.SYS_PWRITEV, unix.SYS_SENDFILE, unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE:
		if c.args[0] > uintptr(unix.Stderr) {
			paths[0] = descriptorPath(c.args[0])
		}
	case unix.SYS_COPY_FILE_RANGE:
		paths[0] = descriptorPath(c.args[2])
	case unix.SYS_TRUNCATE:
		paths[0] = c.text(0)
	case unix.SYS_OPENAT, unix.SYS_MKDIRAT:
		if c.number == unix.SYS_MKDIRAT || c.args[2]&(unix.O_CREAT|unix.O_TRUNC) != 0 {
			path := pathAt(c, 0)
			return [2]string{path, filepath.Dir(path)}
		}
	case unix.SYS_UNLINKAT:
		paths[0] = filepath.Dir(pathAt(c, 0))
	case unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2:
		return [2]string{filepath.Dir(pathAt(c, 0)), filepath.Dir(pathAt(c, 2))}
	}
	return paths
}

const descriptorDir = "/proc/self/fd/"

func descriptorPath(fd uintptr) string { return descriptorDir + strconv.Itoa(int(fd)) }

// pathAt returns the path for the directory in argument i and the name that follows it.
func pathAt(c *call, i int) string {
	name := filepath.Clean(c.text(i + 1))
	if filepath.IsAbs(name) || int32(c.args[i]) == unix.AT_FDCWD {
		return name
	}
	return descriptorPath(c.args[i]) + "/" + name
}
