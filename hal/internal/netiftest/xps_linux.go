package netiftest

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// Shell runs a shell command in a namespace, with the /sys of that namespace.
func Shell(ns *netlab.Namespace, command string) {
	ns.Run("ip", "netns", "exec", ns.Name(), "sh", "-ec", command)
}

// EnableXPS maps one of the test's CPUs to the first transmit queue of an interface, and returns the
// command that turns XPS off again. It skips the test on a single CPU, where XPS reorders nothing.
func EnableXPS(t *testing.T, ns *netlab.Namespace, name string) (remedy string) {
	t.Helper()
	if runtime.NumCPU() < 2 {
		t.Skip("needs two CPUs")
	}
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	cpu := 0
	for !allowed.IsSet(cpu) {
		cpu++
	}
	mask := fmt.Sprintf("%x%s", uint32(1)<<(cpu%32), strings.Repeat(",00000000", cpu/32))
	Shell(ns, fmt.Sprintf("echo %s >/sys/class/net/%s/queues/tx-0/xps_cpus", mask, name))
	return fmt.Sprintf("echo 0 | tee /sys/class/net/%s/queues/tx-*/xps_cpus", name)
}

// CheckWarning checks that a device and the facts about its target have the same warning, which
// contains want, and that no fact has a problem. If want is empty, there must be no warning.
func CheckWarning(t *testing.T, dev hal.Device, facts []hal.Fact, want string) {
	t.Helper()
	got := dev.Info().Warning
	if !strings.Contains(got, want) || (got == "") != (want == "") {
		t.Errorf("the device has the warning %q, want %q", got, want)
	}
	inspected := ""
	for _, f := range facts {
		inspected += f.Warning
		if f.Problem != "" {
			t.Errorf("%s: %s", f.Name, f.Problem)
		}
	}
	if inspected != got {
		t.Errorf("the facts have the warning %q, and the device has %q", inspected, got)
	}
}
