package netapitest

import (
	"fmt"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	_ "github.com/ringtail-net/ringtail/hal/afxdp"
	_ "github.com/ringtail-net/ringtail/hal/packet"
	_ "github.com/ringtail-net/ringtail/hal/tap"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// TestTableInALab checks the results of package net for rows with addresses that do not
// answer, in network namespaces with short timeouts.
//
// Its rows do not run beside other tests, because they start many processes. Between its fork and
// its exec, a process keeps open the kernel's sockets that another test has just closed.
func TestTableInALab(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Need(t, "tap", netlab.Available())
	rows(t, func(r row) bool { return !r.anywhere() }, func(t *testing.T, r row) {
		t.Parallel()
		r.must(t, kernelLab(t))
	})
}

// TestTableToTheKernel runs the table on the net API, with the kernel at the far end.
func TestTableToTheKernel(t *testing.T) {
	t.Parallel()
	toTheKernel(t, func(t *testing.T, w testbed) {
		t.Run("rows", func(t *testing.T) {
			rows(t, func(r row) bool { return !r.lab }, func(t *testing.T, r row) {
				t.Parallel()
				r.must(t, w)
			})
		})
	})
}

// kernelLab returns a testbed of two namespaces, connected by a veth pair.
func kernelLab(t *testing.T) testbed {
	lab := netlab.New(t)
	near, far := lab.Namespace("near"), lab.Namespace("far")
	const silentMAC, farMAC = "02:00:00:00:00:42", "02:00:00:00:00:02"
	lab.Veth(
		netlab.Port{NS: near, Name: "eth0", Addrs: []string{"10.0.0.1/24"}},
		netlab.Port{NS: far, Name: "eth0", Addrs: []string{"10.0.0.2/24"}, MAC: farMAC},
	)
	w := testbed{
		near: packageNet{near.Do}, nearAddr: netip.MustParseAddr("10.0.0.1"),
		far: packageNet{far.Do}, farAddr: netip.MustParseAddr("10.0.0.2"),
		disconnect: func() {
			sysctl(near, "tcp_retries2", "1")
			far.Run("ip", "address", "delete", "10.0.0.2/24", "dev", "eth0")
		},
	}
	w.setAddrs()
	near.Run("ip", "neighbor", "add", w.silent.String(), "lladdr", silentMAC, "dev", "eth0", "nud", "permanent")
	near.Run("ip", "neighbor", "replace", w.farAddr.String(), "lladdr", farMAC, "dev", "eth0", "nud", "permanent")
	sysctl(near, "tcp_syn_retries", "1")
	sysctl(near, "neigh/eth0/retrans_time_ms", "100")
	w.resolveTimeout = time.Second
	w.router(far)
	near.Run("ip", "route", "add", hidden, "via", w.farAddr.String())
	return w
}

func sysctl(ns *netlab.Namespace, name, value string) {
	must(ns.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0) }))
}

// hidden is the network behind the far end.
const hidden = "10.7.0.0/16"

// router makes a namespace a router that answers with ICMP errors only.
func (w *testbed) router(ns *netlab.Namespace) {
	sysctl(ns, "ip_forward", "1")
	// The kernel sends a burst of five routing errors in any case. With icmp_ratelimit=0, another
	// row's ICMP error would use up that burst, because both limits share a token bucket.
	sysctl(ns, "icmp_ratemask", "0")
	ns.Run("ip", "route", "add", "prohibit", "10.7.1.0/24")
	ns.Run("ip", "route", "add", "unreachable", "10.7.2.0/24")
	w.prohibited, w.unreachable, w.unknown = netip.MustParseAddr("10.7.1.1"), netip.MustParseAddr("10.7.2.1"), netip.MustParseAddr("10.7.3.1")
}

var taps atomic.Int64

// onTAP returns a testbed of a host on a TAP, and the kernel in a namespace.
func onTAP(t testing.TB) testbed {
	ns := netlab.New(t).Namespace("far")
	w := testbed{ours: true, far: packageNet{ns.Do}, farAddr: netip.MustParseAddr("10.2.0.2")}
	dev := must1(hal.Open(fmt.Sprintf("tap:rtnf%d?host=%v/24&netns=%s", taps.Add(1), w.farAddr, ns.Path())))
	w.router(ns)
	host, near, addr := ourHost(t, dev, "10.2.0.1/24", stack.Route{To: netip.MustParsePrefix(hidden), Via: w.farAddr})
	w.near, w.nearAddr = near, addr
	w.setAddrs()
	must(host.Ready(ctx))
	return w
}

// onCable returns a testbed of a host on one end of a veth pair, which the kernel of that
// namespace uses, too, and the kernel at the other end.
func onCable(t testing.TB, driver string) testbed {
	lab := netlab.New(t)
	near, ns := lab.Namespace("near"), lab.Namespace("far")
	w := testbed{ours: true, far: packageNet{ns.Do}, farAddr: netip.MustParseAddr("10.2.0.2")}
	lab.Veth(
		netlab.Port{NS: near, Name: "eth0", Addrs: []string{"10.2.0.3/24"}},
		netlab.Port{NS: ns, Name: "eth0", Addrs: []string{w.farAddr.String() + "/24"}},
	)
	dev := must1(hal.Open(fmt.Sprintf("%s:eth0?netns=%s", driver, near.Path())))
	w.router(ns)
	host, nearNet, addr := ourHost(t, dev, "10.2.0.1/24", stack.Route{To: netip.MustParsePrefix(hidden), Via: w.farAddr})
	w.near, w.nearAddr = nearNet, addr
	w.setAddrs()
	must(host.Ready(ctx))
	return w
}

// drivers are the drivers that can have the kernel at the far end.
var drivers = []string{"tap", "packet", "afxdp"}

// onDriver returns a testbed of a host on a driver, and the kernel at the far end.
func onDriver(t *testing.T, driver string) testbed {
	testenv.Need(t, driver, netlab.Available())
	if driver == "tap" {
		return onTAP(t)
	}
	return onCable(t, driver)
}

// toTheKernel runs a test on every driver.
func toTheKernel(t *testing.T, test func(*testing.T, testbed)) {
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			test(t, onDriver(t, driver))
		})
	}
}

// TestConnToTheKernel is [TestConn] with the kernel at the far end.
func TestConnToTheKernel(t *testing.T) {
	testenv.FullOnly(t, "nettest against the kernel")
	t.Parallel()
	toTheKernel(t, func(t *testing.T, w testbed) {
		for _, o := range orders {
			t.Run(o.name, func(t *testing.T) { o.runNettest(t, w) })
		}
	})
}

// stormToTheKernel runs one driver after the other, because each counts goroutines.
func stormToTheKernel(t *testing.T) {
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) { stormOver(t, onDriver(t, driver)) })
	}
}
