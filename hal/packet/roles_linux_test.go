package packet

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
)

// roleVar is set if a test has started this program again. Its value is the role.
const roleVar = "RINGTAIL_PACKET_TEST_ROLE"

// nobody is an unprivileged user.
const nobody = 65534

// runRole runs a role, which is "probe", a spec to open, or "describe" and a spec. It returns the exit code.
func runRole(role string) int {
	if spec, ok := strings.CutPrefix(role, "describe "); ok {
		fmt.Println(describe(spec))
		return 0
	}
	if role == "probe" {
		fmt.Println(probe())
		return 0
	}
	dev, err := hal.Open(role)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer dev.Close()
	i := dev.Info()
	fmt.Println("opened", i.Name, i.Mode, i.Queues)
	return 0
}

// describe returns the facts about a spec, and the kind of receive queue and the warning of a device that is limited to
// a receive buffer of 208 KiB.
func describe(spec string) (string, error) {
	s, err := hal.ParseSpec(spec)
	if err != nil {
		return "", err
	}
	c, _ := fromSpec(s)
	facts, err := inspect(c)
	if err != nil {
		return "", err
	}
	c.bufferLimit = 208 << 10
	dev, err := Open(c)
	if err != nil {
		return fmt.Sprint(facts), err
	}
	defer dev.Close()
	return fmt.Sprintf("%v %T, warning %q", facts, dev.(*device).queues[0].rx, dev.Info().Warning), nil
}

// Before Linux 6.2, a GSO packet of UDP would stall the default ring. With the personality UNAME26, the kernel reports a
// version that is older than that.
func TestOldKernel(t *testing.T) {
	const uname26 = 0x20000
	ours, _ := cable(t)
	for spec, wants := range map[string][]string{
		"packet:veth0":             {"the default receive ring only with --addr kernel", "rxQueue", "no receive ring before Linux 6.2"},
		"packet:veth0?addr=kernel": {"no UDP GSO (it needs Linux 6.2)", `slotQueue, warning ""`},
	} {
		out, err := netiftest.Restart(t, roleVar+"=describe "+spec, func(cmd *exec.Cmd) error {
			return ours.Do(func() error {
				old, _, errno := unix.RawSyscall(unix.SYS_PERSONALITY, uname26, 0, 0) // of this thread, and so of the child
				if errno != 0 {
					return errno
				}
				defer unix.RawSyscall(unix.SYS_PERSONALITY, old, 0, 0)
				return cmd.Start()
			})
		})
		for _, want := range wants {
			if !strings.Contains(out, want) {
				t.Errorf("%s: %v, %s; want %q", spec, err, out, want)
			}
		}
	}
}

func TestCapabilities(t *testing.T) {
	ours, _ := cable(t)
	for _, c := range []struct {
		role string
		caps []uintptr
		want string
	}{
		{"packet:veth0", nil, "setcap cap_net_raw+ep"},
		{"packet:veth0?ring", nil, "CAP_NET_RAW"},
		{"probe", nil, "CAP_NET_RAW"},
		{"describe packet:veth0", nil, "capabilities without CAP_NET_RAW"},
		{"packet:veth0?netns=" + ours.Name(), []uintptr{unix.CAP_NET_RAW}, "CAP_SYS_ADMIN"},
		{"packet:veth0", []uintptr{unix.CAP_NET_RAW}, "opened veth0 vnet 1"},
		{"packet:veth0?ring&queues=2", []uintptr{unix.CAP_NET_RAW}, "opened veth0 vnet, ring 2"},
		{"packet:veth0?mac=02:00:00:00:07:07", []uintptr{unix.CAP_NET_RAW}, "opened veth0 vnet 1"},
		{"packet:veth0?addr=kernel&queues=2", []uintptr{unix.CAP_NET_RAW}, "opened veth0 vnet 2"},
		{"probe", []uintptr{unix.CAP_NET_RAW}, "<nil>"},
	} {
		out, err := netiftest.Restart(t, roleVar+"="+c.role, func(cmd *exec.Cmd) error {
			cmd.SysProcAttr = &syscall.SysProcAttr{
				Credential:  &syscall.Credential{Uid: nobody, Gid: nobody},
				AmbientCaps: c.caps,
			}
			return ours.Do(cmd.Start)
		})
		if !strings.Contains(out, c.want) || strings.Count(out, "\n") != 1 {
			t.Errorf("%s with %v: %v, %q; want one line with %q", c.role, c.caps, err, out, c.want)
		}
	}
}
