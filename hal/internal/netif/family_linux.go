package netif

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// families describes the address families that the drivers need, and that hardened services lack.
var families = map[int]struct {
	name   string // This is the name in /proc/net/protocols.
	remedy string // This adds the family to a kernel.
}{
	unix.AF_NETLINK: {"NETLINK", "CONFIG_NET"},
	unix.AF_PACKET:  {"PACKET", "modprobe af_packet"},
	unix.AF_XDP:     {"XDP", "CONFIG_XDP_SOCKETS"},
}

// RawSocket opens a raw socket of AF_NETLINK, AF_PACKET or AF_XDP, with protocol 0, SOCK_CLOEXEC
// and further flags. If the family is unavailable, the error names the cause, and wraps
// [hal.ErrNotSupported]. Any other error is a bare unix.Errno.
func RawSocket(family, flags int) (int, error) {
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|flags, 0)
	return fd, explainFamily(family, err)
}

// CheckFamilies returns the first error of [RawSocket] for some address families.
func CheckFamilies(needed ...int) error {
	for _, family := range needed {
		fd, err := RawSocket(family, 0)
		if err != nil {
			return fmt.Errorf("AF_%s socket: %w", families[family].name, err)
		}
		unix.Close(fd)
	}
	return nil
}

// NewHandle opens a handle for rtnetlink, and explains an error as [RawSocket] does.
func NewHandle() (*netlink.Handle, error) {
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", explainFamily(unix.AF_NETLINK, err))
	}
	return nl, nil
}

// explainFamily adds the cause to EAFNOSUPPORT, and returns other errors unchanged. systemd's
// seccomp filter returns the same error as a kernel that lacks the family.
func explainFamily(family int, err error) error {
	if !errors.Is(err, unix.EAFNOSUPPORT) {
		return err
	}
	f := families[family]
	cause := fmt.Sprintf("this process is not allowed to use AF_%s "+
		"(under systemd, add AF_%[1]s to RestrictAddressFamilies)", f.name)
	// A family that is not listed may be forbidden all the same, because a service may not see this
	// file, and because the kernel loads a module only for a call that the filter allows.
	protocols, _ := os.ReadFile("/proc/net/protocols")
	if !strings.Contains(string(protocols), "\n"+f.name+" ") {
		cause += fmt.Sprintf(", or the kernel has no AF_%s (%s)", f.name, f.remedy)
	}
	return fmt.Errorf("%s: %w: %w", cause, hal.ErrNotSupported, err)
}
