package netif

import "golang.org/x/sys/unix"

// capabilities are those that drivers need, by name.
var capabilities = map[string]int{
	"CAP_NET_ADMIN": unix.CAP_NET_ADMIN,
	"CAP_NET_RAW":   unix.CAP_NET_RAW,
	"CAP_IPC_LOCK":  unix.CAP_IPC_LOCK,
	"CAP_SYS_ADMIN": unix.CAP_SYS_ADMIN,
	"CAP_BPF":       unix.CAP_BPF,
}

// Missing returns those of the named capabilities that this thread lacks. CAP_SYS_ADMIN replaces
// CAP_BPF. If the kernel does not report them, none is missing: then the attempt shows it.
func Missing(names ...string) (missing []string) {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return nil
	}
	has := func(n int) bool { return sets[n/32].Effective>>(n%32)&1 != 0 }
	for _, name := range names {
		if n := capabilities[name]; !has(n) && !(n == unix.CAP_BPF && has(unix.CAP_SYS_ADMIN)) {
			missing = append(missing, name)
		}
	}
	return missing
}

// MayCreate reports whether this thread has the right to create interfaces.
func MayCreate() bool { return Missing("CAP_NET_ADMIN") == nil }
