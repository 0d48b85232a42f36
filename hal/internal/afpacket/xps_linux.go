package afpacket

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// CheckOrder reports whether an interface sends the packets of a packet socket in order. If it may
// not, the fact has a warning with the remedy. The interface must be in the network namespace of
// the calling thread.
//
// With Transmit Packet Steering (XPS), the kernel chooses the transmit queue by the sender's CPU,
// and goroutines move between CPUs all the time. The kernel's own TCP keeps its queue while it has
// packets in flight, but a packet socket can neither choose a queue nor keep one. Waiting for the
// old queue to drain would delay packets after every move, on most NICs.
func CheckOrder(link *netlink.LinkAttrs) hal.Fact {
	fact := hal.Fact{Name: "packet order", Value: "kept"}
	culprit, err := findXPS(link)
	switch {
	case err != nil && link.NumTxQueues > 1:
		fact.Value = "unknown"
		fact.Warning = fmt.Sprintf("cannot check whether XPS reorders the packets of interface %s (%v): "+
			"mount the sysfs of its network namespace, as ip netns exec does", link.Name, err)
	case culprit != "":
		fact.Value = "not kept (XPS)"
		fact.Warning = fmt.Sprintf("interface %s chooses its transmit queue by the sender's CPU (XPS), "+
			"which reorders the packets of a busy connection: "+
			"turn XPS off (echo 0 | tee /sys/class/net/%[1]s/queues/tx-*/xps_cpus), or pin the process to one CPU", culprit)
	}
	return fact
}

// findXPS returns the name of an interface on which the transmit queue depends on where the process
// runs, or "" if there is none. It checks link and the interfaces below link, such as the parent of
// a VLAN or the ports of a bridge. Only sysfs has these settings.
func findXPS(link *netlink.LinkAttrs) (string, error) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return "", fmt.Errorf("CPU affinity: %w", err)
	}
	interfaces := "/sys/class/net"
	// Only a fresh mount tells an interface from its exact clone in another namespace. But a seccomp
	// filter such as systemd's @system-service kills the process for trying, so under a filter the
	// mount is the last resort.
	if netif.Missing("CAP_SYS_ADMIN") == nil && (!hasSeccompFilter() || !shows(interfaces, link)) {
		if fd, err := mountSysfs(); err == nil {
			defer unix.Close(fd)
			interfaces = fmt.Sprintf("/proc/self/fd/%d/class/net", fd)
		}
	}
	if !shows(interfaces, link) {
		return "", errors.New("/sys does not show this interface")
	}

	for names := []string{link.Name}; len(names) > 0; names = names[1:] {
		dir := os.DirFS(path.Join(interfaces, names[0]))
		masks, _ := fs.Glob(dir, "queues/tx-*/xps_cpus") // only a bad pattern is an error
		for _, file := range masks {
			mask, _ := fs.ReadFile(dir, file) // fails if the interface has only one queue
			if separates(string(mask), &allowed) {
				return names[0], nil
			}
		}
		lower, _ := fs.Glob(dir, "lower_*")
		for _, file := range lower {
			names = append(names, strings.TrimPrefix(file, "lower_"))
		}
	}
	return "", nil
}

func hasSeccompFilter() bool {
	mode, _ := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0) // it fails if the kernel has no seccomp
	return mode > 0
}

// shows reports whether a directory of sysfs has link, rather than a namesake in another network
// namespace. The MAC address alone does not tell, because cloned namespaces share it.
func shows(interfaces string, link *netlink.LinkAttrs) bool {
	read := func(file string) string {
		text, _ := os.ReadFile(path.Join(interfaces, link.Name, file)) // a missing file matches no index
		return strings.TrimSpace(string(text))
	}
	return read("ifindex") == strconv.Itoa(link.Index) && read("address") == link.HardwareAddr.String()
}

// separates reports whether a CPU mask contains some of the allowed CPUs, but not all of them. The
// mask has the format of sysfs: hexadecimal words of 32 bits between commas, the highest first.
func separates(mask string, allowed *unix.CPUSet) bool {
	words := strings.Split(strings.TrimSpace(mask), ",")
	contained := 0
	for i, word := range words {
		bits, _ := strconv.ParseUint(word, 16, 32) // an empty mask has no CPUs
		firstCPU := 32 * (len(words) - 1 - i)
		for bit := range 32 {
			if bits&(1<<bit) != 0 && allowed.IsSet(firstCPU+bit) {
				contained++
			}
		}
	}
	return 0 < contained && contained < allowed.Count()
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
