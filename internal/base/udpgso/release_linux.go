package udpgso

import (
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

func runningRelease() string { return releaseIn(os.DirFS("/proc")) }

// releaseIn prefers /proc, because a process's personality can falsify the result of uname. But
// /proc/sys may be hidden, for example by systemd's ProcSubset=pid.
func releaseIn(proc fs.FS) string {
	if release, err := fs.ReadFile(proc, "sys/kernel/osrelease"); err == nil {
		return strings.TrimSpace(string(release))
	}
	var u unix.Utsname
	_ = unix.Uname(&u) // it fails only for a bad pointer
	return unix.ByteSliceToString(u.Release[:])
}
