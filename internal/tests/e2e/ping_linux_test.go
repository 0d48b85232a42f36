package e2e

import (
	"strings"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// TestPingUnreachable checks that ping reports each request to an absent neighbor, and those that the
// kernel refuses as a router, on a device and on the kernel's sockets.
func TestPingUnreachable(t *testing.T) {
	t.Parallel()
	needs(t)
	lab := netlab.New(t)
	own, router := lab.Namespace("pinger"), lab.Namespace("router")
	lab.Veth(
		netlab.Port{NS: own, Name: "veth0", Addrs: []string{"10.77.0.3/24", "fd77::3/64"}},
		netlab.Port{NS: router, Name: "veth1", Addrs: []string{"10.77.0.1/24", "fd77::1/64"}},
	)
	own.Run("sh", "-c", "echo 0 0 >/proc/sys/net/ipv4/ping_group_range && ip route add default via 10.77.0.1 && ip route add default via fd77::1")
	router.Run("sh", "-c", "echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding")
	var pings sync.WaitGroup
	defer pings.Wait()
	for _, test := range []struct{ args, want string }{
		{"10.77.0.9 --hal kernel:", "Host"},
		{"fd77::9 --hal kernel:", "Host"},
		{"fd78::9 --hal kernel:", "Net"},
		{"10.77.0.9 --hal packet:veth0 --addr 10.77.0.4/24", "Host"},
		{"fd77::9 --hal packet:veth0 --addr fd77::4/64", "Host"},
		{"10.78.0.9 --hal packet:veth0 --addr 10.77.0.5/24 --gateway 10.77.0.1", "Net"},
		{"fd78::9 --hal packet:veth0 --addr fd77::5/64 --gateway fd77::1", "Net"},
	} {
		cmd := own.Command(binary, strings.Fields("ping -c 2 -i 0.1 -W 60 --no-address-check "+test.args)...)
		pings.Go(func() {
			out, _ := cmd.CombinedOutput()
			text := ": Destination " + test.want + " Unreachable\n"
			if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "icmp_seq=1"+text+"icmp_seq=2"+text) {
				t.Errorf("%s: %v\n%s", test.args, cmd.ProcessState, out)
			}
		})
	}
}
