package host_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A machine that forwards would copy the packets on a dedicated NIC to its default gateway.
func TestHostRefusesAddressThatKernelForwards(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "packet", netlab.Available())
	testenv.Programs(t, "packet", "dnsmasq")
	lab := netlab.New(t)
	here, there := lab.Namespace("here"), lab.Namespace("there")
	here.Run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0")
	lab.Veth(netlab.Port{NS: here, Name: "s0"}, netlab.Port{NS: there, Name: "c0", Addrs: []string{"10.99.0.1/24"}})
	lab.Veth(netlab.Port{NS: here, Name: "uplink", Addrs: []string{"10.98.0.2/24"}}, netlab.Port{NS: there, Name: "c1"})
	here.Run("ip", "route", "add", "default", "via", "10.98.0.1")
	spec := "packet:s0?netns=" + here.Name()
	const remedy = "net.ipv4.conf.s0.forwarding=0"

	for _, cores := range []int{1, 2} {
		host, err := ringtail.Open(ringtail.Config{HAL: spec, Addrs: prefixes("10.99.0.2/24"), Cores: cores})
		if err == nil {
			host.Close()
		}
		if !errors.Is(err, ringtail.ErrConfig) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("Open with %d cores: %v", cores, err)
		}
	}

	server := there.Command("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=c0",
		"--leasefile-ro", "--no-ping", "--dhcp-range=10.99.0.50,10.99.0.60")
	orPanic(0, server.Start())
	t.Cleanup(func() { server.Wait() }) // the end of the test has killed it
	host := orPanic(ringtail.Open(ringtail.Config{HAL: spec, DHCP: true}))
	defer host.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	if err := host.Ready(ctx); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("Ready with DHCP: %v", err)
	}
}
