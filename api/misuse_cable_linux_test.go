package api_test

import (
	"fmt"
	"net/netip"
	"testing"

	_ "github.com/ringtail-net/ringtail/hal/afxdp"
	_ "github.com/ringtail-net/ringtail/hal/packet"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestMisuseTableOnACable runs the table over drivers that share an interface with the kernel. The
// neighbor is another kernel. The cases share two namespaces; each has a cable and a network of
// its own.
func TestMisuseTableOnACable(t *testing.T) {
	testenv.FullOnly(t, "a veth pair for each case")
	if testenv.RunInChild(t) {
		return
	}
	for driver, keys := range map[string]string{"packet": "", "afxdp": "&frames=1024"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, driver, netlab.Available())
			lab := netlab.New(t)
			near, far := lab.Namespace("near"), lab.Namespace("far")
			testMisuse(t, func(t *testing.T, i int) *testbed {
				at := func(host byte) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(1 + i>>8), byte(i), host}) }
				w := &testbed{TB: t, addr: at(1), peer: at(2), silent: at(66), absent: at(77), far: kernelSide{far}}
				name := fmt.Sprintf("rt%d", i)
				lab.Veth(netlab.Port{NS: near, Name: name}, netlab.Port{NS: far, Name: name, Addrs: []string{w.peer.String() + "/24"}})
				w.start(fmt.Sprintf("%s:%s?netns=%s%s", driver, name, near.Path(), keys))
				return w
			})
		})
	}
}
