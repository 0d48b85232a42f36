package sandbox

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// insideName is os.Args[0] of this program in the new namespaces. The descriptor of a socket to the parent, the MTU
// and the command follow.
const insideName = "sandbox-inside"

// init runs on the first thread. Only that one has the signal of Pdeathsig, and can pass it on by Exec.
func init() {
	if os.Args[0] != insideName {
		return
	}
	socket, _ := strconv.Atoi(os.Args[1])
	mtu, _ := strconv.Atoi(os.Args[2])
	if err := prepare(socket, mtu); err != nil {
		exit(exitFailed, withRemedy(err))
	}
	path, err := exec.LookPath(os.Args[3])
	if err == nil {
		err = fmt.Errorf("%s: %w", path, unix.Exec(path, os.Args[3:], os.Environ()))
	}
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		exit(exitNotFound, err)
	}
	exit(exitCannotRun, err)
}

// prepare sets up the namespaces, passes the TAP to the parent, and waits until that serves it.
func prepare(socket, mtu int) error {
	tap, err := makeTAP(mtu)
	if err != nil {
		return fmt.Errorf("the command's interface: %w", err)
	}
	if err := replaceEtc(); err != nil {
		return fmt.Errorf("the command's /etc: %w", err)
	}
	parent := os.NewFile(uintptr(socket), "socket")
	defer parent.Close()
	if err := unix.Sendmsg(socket, []byte{0}, unix.UnixRights(tap), nil, 0); err != nil {
		return err
	}
	if n, _ := parent.Read(make([]byte, 1)); n == 0 {
		os.Exit(exitFailed) // the parent prints the reason
	}
	return unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0) // or the command inherits them
}

// makeTAP makes the interface eth0, with addresses and routes, and returns its other end.
func makeTAP(mtu int) (int, error) {
	tap, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("/dev/net/tun: %w", err)
	}
	request, _ := unix.NewIfreq("eth0")
	// With IFF_VNET_HDR a packet has up to 64 KiB, whatever the MTU, and needs no checksum.
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(tap, unix.TUNSETIFF, request); err != nil {
		return 0, err
	}
	eth0, err := netlink.LinkByName("eth0")
	if err != nil {
		return 0, err
	}
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}
	err = cmp.Or(netlink.LinkSetUp(lo), netlink.LinkSetMTU(eth0, mtu), netlink.LinkSetTxQLen(eth0, 4096), netlink.LinkSetUp(eth0))
	for _, p := range gatewayAddrs {
		ours := &net.IPNet{IP: p.Addr().Next().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
		failed := cmp.Or(netlink.AddrAdd(eth0, &netlink.Addr{IPNet: ours, Flags: unix.IFA_F_NODAD}),
			netlink.RouteAdd(&netlink.Route{Gw: p.Addr().AsSlice()}))
		if p.Addr().Is4() { // the machine may have IPv6 turned off
			err = cmp.Or(err, failed)
		}
	}
	return tap, err
}

// replaceEtc makes the gateway the only source of names. A mount on resolv.conf alone would vanish when
// the machine replaces that file. So /etc becomes a new directory, with links to the machine's files.
func replaceEtc() error {
	const outside = "/etc/.outside/"
	entries, err := os.ReadDir("/etc")
	if err != nil {
		return err
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, "/etc", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
	if err != nil {
		return err
	}
	// Other sources of hosts, such as systemd-resolved, are reached by Unix sockets, which cross the namespace.
	sources, _ := os.ReadFile("/etc/nsswitch.conf")
	hostname, _ := os.Hostname()
	files := map[string]string{
		"hosts":         "127.0.0.1 localhost " + hostname + "\n::1 localhost\n", // the gateway resolves the machine's other entries
		"nsswitch.conf": "hosts: files dns\n" + regexp.MustCompile(`(?m)^\s*hosts\b.*`).ReplaceAllString(string(sources), ""),
		"resolv.conf":   fmt.Sprintln("nameserver", gatewayAddrs[0].Addr()),
	}
	if err := unix.Mount("tmpfs", "/var/run/nscd", "tmpfs", unix.MS_RDONLY, ""); err != nil && err != unix.ENOENT {
		return err // glibc asks nscd whatever nsswitch.conf has
	}
	if err := unix.Mount("tmpfs", "/etc", "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	err = cmp.Or(os.Mkdir(outside, 0o755), unix.MoveMount(tree, "", unix.AT_FDCWD, outside, unix.MOVE_MOUNT_F_EMPTY_PATH))
	for name, text := range files {
		err = cmp.Or(err, os.WriteFile("/etc/"+name, []byte(text), 0o644))
	}
	for _, e := range entries {
		if name := e.Name(); files[name] == "" && name != ".outside" {
			target, _ := os.Readlink(outside + name) // a link is copied, because it may be relative
			err = cmp.Or(err, os.Symlink(cmp.Or(target, ".outside/"+name), "/etc/"+name))
		}
	}
	return cmp.Or(err, unix.Mount("", "/etc", "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
}
