package host_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A node of a cluster tells its peers its first address, so that must be one that they can reach.
func TestKernelListsLoopbackLast(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	ns := netlab.New(t).Namespace("node")
	ns.Run("sh", "-ec", "ip link add rt0 type veth; for a in 169.254.1.1/16 10.77.0.1/24; do ip address add $a dev rt0; done")
	host, err := ringtail.Open(ringtail.Config{HAL: "kernel:"})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	var got []netip.Prefix
	if err := ns.Do(func() error { got = host.Addrs(); return nil }); err != nil {
		t.Fatal(err)
	}
	got = slices.DeleteFunc(got, func(p netip.Prefix) bool { return p.Addr().Is6() })
	if want := prefixes("10.77.0.1/24", "169.254.1.1/16", "127.0.0.1/8"); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
