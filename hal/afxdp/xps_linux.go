package afxdp

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// usesXPS reports whether Transmit Packet Steering maps a CPU to a transmit queue of an interface in the calling
// thread's namespace. Only sysfs has this setting.
func usesXPS(name string, mac hal.MAC) (bool, error) {
	root := "/sys"
	if fd, err := mountSysfs(); err == nil {
		defer unix.Close(fd)
		root = fmt.Sprintf("/proc/self/fd/%d", fd)
	}
	dir := os.DirFS(root + "/class/net/" + name)
	if address, _ := fs.ReadFile(dir, "address"); strings.TrimSpace(string(address)) != mac.String() {
		return false, errors.New("/sys does not show this interface")
	}
	masks, _ := fs.Glob(dir, "queues/tx-*/xps_cpus") // only a bad pattern is an error
	for _, file := range masks {
		// The read fails if the interface has only one queue.
		if mask, _ := fs.ReadFile(dir, file); strings.Trim(string(mask), "0,\n") != "" {
			return true, nil
		}
	}
	return false, nil
}

// mountSysfs returns a descriptor for the root of a sysfs that shows the calling thread's network namespace, whereas
// /sys shows the namespace of whoever mounted it. The mount is attached nowhere, and ends with the descriptor. It
// needs CAP_SYS_ADMIN, as entering another namespace does.
func mountSysfs() (int, error) {
	config, err := unix.Fsopen("sysfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(config)
	if err := unix.FsconfigCreate(config); err != nil {
		return -1, err
	}
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY)
}
