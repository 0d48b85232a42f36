package e2e

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestForbiddenFamily denies the command an address family that its driver needs, as a hardened
// unit of systemd does. The messages must name that setting, and must blame nothing else.
func TestForbiddenFamily(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		driver, name string
		family       uint32
	}{
		{"packet", "AF_PACKET", unix.AF_PACKET},
		{"packet", "AF_NETLINK", unix.AF_NETLINK},
		{"afxdp", "AF_XDP", unix.AF_XDP},
		{"afxdp", "AF_PACKET", unix.AF_PACKET},
		{"afxdp", "AF_NETLINK", unix.AF_NETLINK},
		{"tap", "AF_NETLINK", unix.AF_NETLINK},
		{"tun", "AF_NETLINK", unix.AF_NETLINK},
	} {
		t.Run(c.driver+" "+c.name, func(t *testing.T) {
			t.Parallel()
			w := wire{driver: c.driver}
			w.needs(t)
			s := w.lab(t)
			spec := w.spec(s.iface) + "?netns=" + s.own.Name() // ip netns exec needs AF_NETLINK.
			commands := [][]string{
				{"serve", "--hal", spec, "--addr", "10.77.0.2/24"},
				{"drivers", c.driver},
			}
			if !w.isTap() {
				commands = append(commands, []string{"drivers", spec})
			}
			for _, args := range commands {
				out, err := runWithoutFamily(t.Context(), c.family, args)
				out = strings.Join(strings.Fields(out), " ") // The command wraps long lines.
				if !strings.Contains(out, "add "+c.name+" to RestrictAddressFamilies") {
					t.Errorf("%v does not name the cause (%v):\n%s", args, err, out)
				}
				for _, wrong := range []string{"modprobe", "CONFIG_", "without CAP_"} {
					if strings.Contains(out, wrong) {
						t.Errorf("%v gives the wrong advice %q:\n%s", args, wrong, out)
					}
				}
			}
		})
	}
}

// runWithoutFamily returns the output of the command under the filter of netlab.ForbidFamily.
func runWithoutFamily(ctx context.Context, family uint32, args []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, testenv.Patience)
	defer cancel()
	var out []byte
	done := make(chan error)
	go func() {
		err := netlab.ForbidFamily(family)
		if err == nil {
			out, err = exec.CommandContext(ctx, binary, args...).CombinedOutput()
		}
		done <- err
	}()
	err := <-done
	return string(out), err
}
