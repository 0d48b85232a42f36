package netiftest

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// WarnsIfUnreachable checks that the driver, tap or tun, warns if and only if the kernel has no
// path to the host.
func WarnsIfUnreachable(t *testing.T, ns *netlab.Namespace, driver string) {
	ns.Run("ip", "link", "add", "br0", "type", "bridge")
	for _, test := range []struct{ keys, command, addr, remedy string }{
		{addr: "10.77.0.2", remedy: "rt0?host=10.77.0.1/24"},
		{addr: "fd77::1", remedy: "ip address add fd77::2/64 dev rt0"},
		{keys: "?host=10.78.0.1/24", addr: "10.77.0.2", remedy: "rt0?host=10.77.0.1/24"},
		{keys: "?host=10.77.9.1/16", addr: "10.77.0.2"},
		{addr: "fe80::2"},
		{command: "route add 10.77.0.2 dev rt0", addr: "10.77.0.2"},
		{command: "route add default dev rt0 table 7", addr: "10.77.0.2"},
		{command: "link set rt0 master br0", addr: "10.77.0.2"},
	} {
		if driver == "tun" && strings.Contains(test.command, "br0") {
			continue // a bridge needs Ethernet
		}
		dev := Open(t, ns, driver+":rt0"+test.keys)
		if test.command != "" {
			ns.Run("ip", strings.Fields(test.command)...)
		}
		// A host with several cores starts without addresses.
		if err := hal.SetLocal(dev, hal.Local{}); err != nil {
			t.Fatal(err)
		}
		err := hal.SetLocal(dev, hal.Local{Addrs: []netip.Addr{netip.MustParseAddr(test.addr)}})
		if got := dev.Info().Warning; err != nil || !strings.Contains(got, test.remedy) || test.remedy == "" && got != "" {
			t.Errorf("%+v: the warning is %q, and the error %v", test, got, err)
		}
		dev.Close()
	}
}
