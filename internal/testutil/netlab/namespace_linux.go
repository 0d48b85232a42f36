package netlab

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netns"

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
func (n *Namespace) Do(f func() error) error {
	return onThread(func() error {
		h, err := netns.GetFromPath(n.Path())
		if err != nil {
			return err
		}
		defer h.Close()
		if err := netns.Set(h); err != nil {
			return fmt.Errorf("entering namespace %s: %w", n.name, err)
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
