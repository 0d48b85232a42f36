package devices

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/internal/testutil/transporttest"
	"github.com/ringtail-net/ringtail/kernel"
)

// peerVariable gives a child process the path of the peer's namespace.
const peerVariable = "RINGTAIL_TEST_PEER"

func TestRealDevices(t *testing.T) {
	testenv.FullOnly(t, "a comparison of five devices")
	onEachDevice(t, func(t *testing.T, config ringtail.Config, peer string) {
		inPeer := func(f func() error) error { return netlab.DoIn(peer, f) }
		linux := api.New(transporttest.Place(kernel.New(), inPeer), api.Config{})
		t.Cleanup(func() { linux.Exit() })
		compare(t, testbed{program: open(t, config), peer: linux})
	})
}

// onEachDevice runs a test with the configuration of each device, and the path of the peer's namespace.
// It runs in a child process, because a host on the kernel's addresses needs all its threads in the
// program's namespace.
func onEachDevice(t *testing.T, test func(t *testing.T, config ringtail.Config, peer string)) {
	t.Parallel()
	peer := os.Getenv(peerVariable)
	for _, device := range []struct {
		name, feature string
		config        ringtail.Config
	}{
		{"kernel", "tap", ringtail.Config{HAL: "kernel:"}},
		{"tap", "tap", ringtail.Config{HAL: "tap:far?netns=" + filepath.Base(peer), Addrs: programAddrs, NoAddressCheck: true}},
		{"afxdp", "afxdp", ringtail.Config{HAL: "afxdp:near", Addrs: programAddrs, NoAddressCheck: true}},
		{"afxdp-kernel", "afxdp", ringtail.Config{HAL: "afxdp:near?ignore-firewall", KernelAddrs: true, Cores: 1}},
		{"packet-kernel", "packet", ringtail.Config{HAL: "packet:near", KernelAddrs: true, Cores: 1}},
	} {
		t.Run(device.name, func(t *testing.T) {
			testenv.Need(t, device.feature, netlab.Available())
			t.Parallel()
			if peer == "" {
				runInLab(t, device.config)
				return
			}
			test(t, device.config, peer)
		})
	}
}

// runInLab connects two namespaces as config needs it, and runs the test again in the first one.
func runInLab(t *testing.T, config ringtail.Config) {
	if config.KernelAddrs {
		testenv.NeedReuseportFix(t)
	}
	lab := netlab.New(t)
	near := netlab.Port{NS: lab.Namespace("program"), Name: "near"}
	far := netlab.Port{NS: lab.Namespace("peer"), Name: "far", Addrs: texts(peerAddrs)}
	if config.Addrs == nil {
		near.Addrs = texts(programAddrs)
	}
	if strings.HasPrefix(config.HAL, "tap:") {
		far.NS.Run("ip", "tuntap", "add", far.Name, "mode", "tap")
		far.NS.Run("ip", "link", "set", far.Name, "up")
		far.NS.Run("ip", "addr", "add", far.Addrs[0], "dev", far.Name)
		far.NS.Run("ip", "addr", "add", far.Addrs[1], "dev", far.Name, "nodad")
	} else {
		lab.Veth(near, far)
		near.NS.InOrder(near.Name)
		far.NS.InOrder(far.Name)
	}
	for _, port := range []netlab.Port{near, far} { // every refused datagram must get its ICMP error
		port.NS.Run("sysctl", "net.ipv4.icmp_ratemask=0", "net.ipv6.icmp.ratemask=200")
	}
	child := near.NS.Command(os.Args[0], "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$", "-test.v",
		"-ringtail.full", fmt.Sprint("-ringtail.long=", testenv.Long()))
	child.Env = append(os.Environ(), peerVariable+"="+far.NS.Path())
	out, err := child.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("%v\n%s", err, out)
	}
}

func texts(prefixes []netip.Prefix) (all []string) {
	for _, p := range prefixes {
		all = append(all, p.String())
	}
	return all
}
