package api_test

import (
	"fmt"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/internal/testutil/transporttest"
	"github.com/ringtail-net/ringtail/kernel"
)

// A kernelDifference is the result of a case on package kernel, if the kernel's sockets cannot have
// the result of the table.
type kernelDifference struct {
	ours error
	why  string
}

// kernelDifferences are these cases, by their ids in the table.
var kernelDifferences = map[string]kernelDifference{
	"setoption/128 keep-alive probes": {syscall.EINVAL, "the bound of 127 is the kernel's"},
}

// TestMisuseTableOnKernelSockets runs the table on package kernel, in a namespace. The neighbor is
// another namespace. The cases share both, one after the other.
func TestMisuseTableOnKernelSockets(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Need(t, "tap", netlab.Available())
	all, found := append([]misuse(nil), misuses...), 0
	for i, m := range all {
		if other, ok := kernelDifferences[m.id()]; ok {
			found++
			if all[i].ours = other.ours; other.ours == m.ours || other.why == "" {
				t.Errorf("%s is in the list of those that differ: it does not, or without a reason", m.id())
			}
		}
	}
	if found != len(kernelDifferences) {
		t.Errorf("%d of %d cases that differ are in the table", found, len(kernelDifferences))
	}

	lab := netlab.New(t)
	near, far := lab.Namespace("near"), lab.Namespace("far")
	at := func(host byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, host}) }
	lab.Veth(netlab.Port{NS: near, Name: "eth0", Addrs: []string{"10.0.0.1/24"}}, netlab.Port{NS: far, Name: "eth0", Addrs: []string{"10.0.0.2/24"}})
	must(far.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/icmp_ratelimit", []byte("0"), 0) }))
	near.Run("ip", "neigh", "add", "10.0.0.66", "lladdr", "02:00:00:00:00:66", "dev", "eth0")
	near.Run("ip", "route", "add", "224.0.0.0/4", "dev", "eth0") // the kernel joins groups by their routes
	var turn sync.Mutex
	testMisuses(t, all, func(t *testing.T, _ int) *testbed {
		turn.Lock()
		t.Cleanup(turn.Unlock)
		w := &testbed{TB: t, addr: at(1), peer: at(2), silent: at(66), absent: at(77), far: kernelSide{far}}
		w.lib = api.New(transporttest.Place(kernel.New(), near.Do), api.Config{})
		w.onePort = func(port uint16) {
			const file = "/proc/sys/net/ipv4/ip_local_port_range"
			ports := func(text []byte) {
				must(near.Do(func() error { return os.WriteFile(file, text, 0) }))
			}
			var before []byte
			must(near.Do(func() (err error) { before, err = os.ReadFile(file); return err }))
			ports(fmt.Append(nil, port, port))
			t.Cleanup(func() { ports(before) })
		}
		return w
	})
}
