package netif

import (
	"errors"
	"fmt"
	"io/fs"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// TunFile is the device file whose descriptors are attached to TUNs and TAPs
// (Documentation/networking/tuntap.rst).
const TunFile = "/dev/net/tun"

// OpenTun opens TunFile. An error names the remedy.
func OpenTun() (int, error) {
	for {
		fd, err := unix.Open(TunFile, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != unix.EINTR {
			return fd, tunError(err)
		}
	}
}

func tunError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s is missing (modprobe tun, or mkdir -p /dev/net && mknod %s c 10 200; in a container --device %s): %w: %w",
			TunFile, TunFile, TunFile, hal.ErrNotSupported, err)
	case errors.Is(err, unix.ENODEV), errors.Is(err, unix.ENXIO):
		return fmt.Errorf("the kernel has no TUN/TAP driver (modprobe tun): %w: %w", hal.ErrNotSupported, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s cannot be opened by this user (chmod 666 %s, which is safe: capabilities and owners decide): %w", TunFile, TunFile, err)
	}
	return fmt.Errorf("%s: %w", TunFile, err)
}

// UserID returns the number of a user, or -1 for none.
func UserID(owner string) (int, error) {
	if owner == "" {
		return -1, nil
	}
	if uid, err := strconv.ParseUint(owner, 10, 31); err == nil {
		return int(uid), nil
	}
	u, err := user.Lookup(owner)
	if err != nil {
		return -1, fmt.Errorf("%w: owner: %w (give the number)", hal.ErrSpec, err)
	}
	return strconv.Atoi(u.Uid)
}

// UserName returns the name of the user who runs the program, or the number.
func UserName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return strconv.Itoa(unix.Geteuid())
}
