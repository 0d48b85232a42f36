package afxdp

import (
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// nic returns the description of a physical NIC.
func nic(driver string, features xdpFeatures) *iface {
	return &iface{name: "eth1", driver: driver, xdp: features, mtu: 1500, link: &netlink.LinkAttrs{ParentDev: "0000:00:05.0"}}
}

// The drivers of cloud providers' NICs may refuse the filter with their default settings. That
// depends on their version, so the remedy follows a refusal, and Open does not refuse beforehand.
func TestNativeRemedy(t *testing.T) {
	for _, c := range []struct {
		driver            string
		features          xdpFeatures
		mtu, queues, most int
		want              string
	}{
		{"ena", 0, 9001, 8, 8, "ip link set dev eth1 mtu 3498 && ethtool -L eth1 combined 4"},
		{"ena", xdpRxSG, 9001, 8, 8, "ethtool -L eth1 combined 4"},
		{"ena", 0, 1500, 5, 8, "ethtool -L eth1 combined 4"},
		{"ena", 0, 3498, 4, 8, ""},
		{"gve", 0, 1460, 2, 2, "ethtool -L eth1 rx 1 tx 1 && ethtool -K eth1 lro off rx-gro-hw off"},
		{"mana", 0, 9000, 8, 8, "ip link set dev eth1 mtu 3506"},
		{"ixgbe", 0, 9000, 8, 8, ""},
	} {
		i := nic(c.driver, xdpNative|xdpRedirect|c.features)
		i.mtu = c.mtu
		i.queues, i.mostQueues = c.queues, c.most
		if got := i.nativeRemedy(); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
		for _, mode := range []string{"", "native"} {
			f := i.nativeFinding(mode)
			if !strings.Contains(f.value, c.want) || (c.want == "") != (f.value == "yes") || f.err != nil {
				t.Errorf("%+v, mode=%s: finding %+v", c, mode, f)
			}
		}
		err := (&program{iface: i}).attachError(unix.EINVAL, true)
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: after a refusal: %v", c, err)
		}
	}
}

func TestSingleBufferMTU(t *testing.T) {
	for driver, want := range map[string]int{"ena": 3498, "gve": 2032, "veth": 3822} {
		if got := nic(driver, 0).singleBufferMTU(); got != want {
			t.Errorf("%s: %d, want %d", driver, got, want)
		}
	}
}

// A bond and Hyper-V's synthetic NIC pass a native program to the interfaces below them, whose
// packets cannot reach a socket on the upper interface.
func TestRunsOnPorts(t *testing.T) {
	for _, c := range []struct {
		driver         string
		hasPorts, want bool
	}{
		{"bonding", true, true},
		{"bonding", false, true},
		{"hv_netvsc", true, true},
		{"hv_netvsc", false, false},
		{"ena", false, false},
	} {
		i := nic(c.driver, xdpNative|xdpRedirect)
		i.restrictModes(c.hasPorts)
		for _, mode := range []string{"", "native"} {
			err := i.nativeFinding(mode).err
			if (err != nil) != c.want || c.want && !strings.Contains(err.Error(), "use packet:eth1") {
				t.Errorf("%+v, mode=%s: %v", c, mode, err)
			}
		}
		if err := i.nativeFinding("generic").err; err != nil {
			t.Errorf("%+v, mode=generic: %v", c, err)
		}
	}
}

// A NIC's device warns of what the facts have announced.
func TestWarningsOfNICs(t *testing.T) {
	const native = xdpNative | xdpRedirect
	for _, c := range []struct {
		driver   string
		features xdpFeatures
		config   Config
		want     []string
	}{
		{"igb", native, Config{}, []string{"may restart"}},
		{"igb", native, Config{Mode: "generic"}, nil},
		{"virtio_net", native, Config{}, nil},
		{"e1000e", 0, Config{}, []string{"generic XDP"}},
		{"e1000e", 0, Config{Copy: "zero"}, []string{"generic XDP", "needs native XDP"}},
	} {
		i := nic(c.driver, c.features)
		p := &program{iface: i, isNative: c.features == native && c.config.Mode != "generic"}
		if c.features != native {
			p.nativeRefusal = unix.EOPNOTSUPP
		}
		d := &device{iface: i, common: common{program: p}}
		announced := i.nativeFinding(c.config.Mode).warning + i.zeroCopyFinding(c.config.Copy).warning
		for _, got := range []string{announced, d.startWarning(c.config)} {
			if c.want == nil && got != "" {
				t.Errorf("%+v: %q", c, got)
			}
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("%+v: %q lacks %q", c, got, want)
				}
			}
		}
	}
}

// In generic mode, a driver may accept a zero-copy socket, and then send nothing.
func TestZeroCopyNeedsNativeMode(t *testing.T) {
	l := newLayout(0, chunkFor(1500), 1500, 0)
	for native, want := range map[bool]uint16{true: 0, false: unix.XDP_COPY} {
		if got := bindFlags(Config{Copy: "zero"}, &l, native) & unix.XDP_COPY; got != want {
			t.Errorf("native %v: flag %#x, want %#x", native, got, want)
		}
	}
}
