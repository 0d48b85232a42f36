package netlab

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A Namespace is one host of a lab.
type Namespace struct {
	t    testing.TB
	name string
}

// Name returns the name for ip-netns(8).
func (n *Namespace) Name() string { return n.name }

// Path returns the file of the namespace.
func (n *Namespace) Path() string { return filepath.Join(dir, n.name) }

// Do runs f inside the namespace, on a locked thread, and returns its error. Sockets that f
// opens stay in the namespace. Goroutines that f starts do not run there. f must not call
// t.Fatal.
func (n *Namespace) Do(f func() error) error { return DoIn(n.Path(), f) }

// DoIn is [Namespace.Do] for a child process, which has only the namespace's [Namespace.Path].
func DoIn(path string, f func() error) error {
	return onThread(func() error {
		h, err := netns.GetFromPath(path)
		if err != nil {
			return err
		}
		defer h.Close()
		if err := netns.Set(h); err != nil {
			return fmt.Errorf("entering namespace %s: %w", path, err)
		}
		return f()
	})
}

// Command returns a command that runs inside the namespace when it is started. It is killed
// when the test ends. Without the program the test is skipped ([testenv.Programs]).
func (n *Namespace) Command(name string, args ...string) *exec.Cmd {
	n.t.Helper()
	testenv.Programs(n.t, "packet", name)
	// nsenter executes the command in its own process, so signals reach it.
	return exec.CommandContext(n.t.Context(), "nsenter", append([]string{"--net=" + n.Path(), "--", name}, args...)...)
}

// Run runs a command inside the namespace and returns its standard output. If the command
// fails, the test fails.
func (n *Namespace) Run(name string, args ...string) string {
	n.t.Helper()
	cmd := n.Command(name, args...)
	out, err := cmd.Output()
	if err != nil {
		var stderr []byte
		if exit, ok := err.(*exec.ExitError); ok {
			stderr = exit.Stderr
		}
		n.t.Fatalf("netlab: in %s: %s %q: %v\n%s%s", n.name, name, args, err, out, stderr)
	}
	return string(out)
}

// WaitForIPv6 waits until all IPv6 addresses of the namespace work. Call it after adding one. Even
// without duplicate address detection, the kernel completes a new address in the background. Until
// then the address has no local route, so packets to it are lost, and bind may refuse it.
func (n *Namespace) WaitForIPv6() {
	n.t.Helper()
	testenv.WaitUntil(n.t, "the IPv6 addresses of "+n.name+" have local routes", func() (done bool) {
		err := n.Do(func() (err error) {
			done, err = hasLocalRoutes()
			return err
		})
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			n.t.Fatalf("netlab: in %s: %v", n.name, err)
		}
		return done
	})
}

// hasLocalRoutes reports whether each IPv6 address in the thread's namespace has its local route.
func hasLocalRoutes() (bool, error) {
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_V6)
	if err != nil {
		return false, err
	}
	local := &netlink.Route{Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL}
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_V6, local, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_TYPE)
	if err != nil {
		return false, err
	}
	for _, addr := range addrs {
		isOfAddr := func(r netlink.Route) bool { return r.LinkIndex == addr.LinkIndex && r.Dst.IP.Equal(addr.IP) }
		if !slices.ContainsFunc(routes, isOfAddr) {
			return false, nil
		}
	}
	return true, nil
}

// Ping sends count echo requests, and fails the test unless each gets exactly one reply. args are
// further arguments of ping(8), which end with the address.
func (n *Namespace) Ping(count int, args ...string) {
	n.t.Helper()
	// Without -w, ping waits only one interval for the last reply, whatever -W says. With -w, it
	// goes on sending until count replies have arrived, so its summary of losses means nothing.
	options := []string{"-n", "-c", strconv.Itoa(count), "-i", "0.1", "-w", testenv.PatienceSeconds}
	out := n.Run("ping", append(options, args...)...)
	for seq := 1; seq <= count; seq++ {
		replies := strings.Count(out, fmt.Sprintf(" icmp_seq=%d ttl=", seq))
		if replies != 1 {
			n.t.Errorf("netlab: in %s: ping %q: request %d has %d replies:\n%s", n.name, args, seq, replies, out)
			return
		}
	}
}

// InOrder makes an interface receive packets in the order in which they were sent. Otherwise
// the kernel queues the packets of a veth at the processor that sent them. On a busy machine
// they then overtake each other if the sender moves to another processor, or if a shaper
// releases them there. InOrder sets receive packet steering (RPS), which queues all of them at
// the first processor.
func (n *Namespace) InOrder(ifname string) {
	n.t.Helper()
	// The setting is a file in the namespace's own /sys, which ip-netns(8) mounts.
	n.Run("ip", "netns", "exec", n.name, "sh", "-ec", "for q in /sys/class/net/"+ifname+"/queues/rx-*; do echo 1 >$q/rps_cpus; done")
}

// EnableBigTCP lets an interface send and coalesce TCP packets of up to size bytes, over IPv4 and IPv6.
func (n *Namespace) EnableBigTCP(ifname string, size int) {
	n.t.Helper()
	err := n.Do(func() error {
		link, err := netlink.LinkByName(ifname)
		if err != nil {
			return err
		}
		return errors.Join(netlink.LinkSetGSOMaxSize(link, size), netlink.LinkSetGSOIPv4MaxSize(link, size),
			netlink.LinkSetGROMaxSize(link, size), netlink.LinkSetGROIPv4MaxSize(link, size))
	})
	if err != nil {
		n.t.Fatalf("BIG TCP on %s: %v", ifname, err)
	}
}
