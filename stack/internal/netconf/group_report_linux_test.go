package netconf_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// TestKernelSwitchLearnsGroups: a bridge of the kernel with IGMP and MLD snooping sends a
// group's packets only to ports where it has received a membership report.
func TestKernelSwitchLearnsGroups(t *testing.T) {
	stacktest.NeedTAP(t, "bridge")
	t.Parallel()
	ns := netlab.New(t).Namespace("a")
	addBridge(ns)
	ns.Run("ip", "link", "set", "br0", "type", "bridge", "mcast_snooping", "1", "mcast_querier", "1")
	dev := stacktest.OpenTAP(t, ns, "rt0")
	ns.Run("ip", "link", "set", "rt0", "master", "br0", "up")
	h, err := stack.New(stack.Config{Interfaces: []stack.Interface{{Device: dev, Addrs: []netip.Prefix{
		netip.MustParsePrefix("10.77.0.2/24"), netip.MustParsePrefix("fd77::12:3456/64")}}}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	s := socketOf(t, h, api.UDP)
	for _, g := range []string{"239.1.2.3", "ff05::1234"} {
		ok(t, h, api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.AddrPortFrom(netip.MustParseAddr(g), 0)})
	}
	for _, g := range []string{"239.1.2.3", "ff05::1234", "ff02::1:ff12:3456"} {
		testenv.WaitUntil(t, "the bridge knows a member of "+g, func() bool {
			return strings.Contains(ns.Run("bridge", "mdb", "show", "dev", "br0"), "port rt0 grp "+g+" ")
		})
	}
}
