package afxdp

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/features"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(12)
	goleak.VerifyTestMain(m)
}

// A variant is a device under test and the veth pair it is opened on.
type variant struct {
	spec        string // the keys of the spec
	mtu, queues int    // 0: 1500, and 1
}

func (v variant) String() string {
	s := "afxdp:" + v.spec
	if v.mtu > 0 {
		s += fmt.Sprint(" mtu ", v.mtu)
	}
	return s
}

// A cable is a veth pair between two namespaces. The device is opened on the near end.
type cable struct {
	near, far *netlab.Namespace
}

func (v variant) cable(t testing.TB) cable {
	t.Helper()
	testenv.Need(t, "afxdp", available())
	lab := netlab.New(t)
	c := cable{near: lab.Namespace("n"), far: lab.Namespace("f")}
	lab.Veth(
		netlab.Port{NS: c.near, Name: "veth0", MTU: v.mtu, Queues: v.queues},
		netlab.Port{NS: c.far, Name: "eth0", MTU: v.mtu, Queues: v.queues, Addrs: []string{"10.9.0.1/24", "fd09::1/64"}},
	)
	c.near.InOrder("veth0")
	c.far.InOrder("eth0")
	return c
}

// available returns an error if the tests cannot run here.
var available = sync.OnceValue(func() error {
	if err := netlab.Available(); err != nil {
		return err
	}
	return kernelSupport()
})

// kernelSupport returns an error if the kernel or the process's capabilities rule out AF_XDP. Unlike
// probe, it does not load the filter, because a bug in the filter must fail the tests, not skip them.
var kernelSupport = sync.OnceValue(func() error {
	if missing := netif.Missing("CAP_NET_RAW", "CAP_NET_ADMIN", "CAP_BPF"); missing != nil {
		return fmt.Errorf("the process lacks %s", strings.Join(missing, ", "))
	}
	if err := netif.CheckFamilies(unix.AF_XDP, unix.AF_PACKET, unix.AF_NETLINK); err != nil {
		return err
	}
	return features.HaveProgramHelper(ebpf.XDP, asm.FnXdpLoadBytes)
})

// open opens the near end of a cable with the keys of a spec. Unless they include gso, the device
// sends through the transmit ring, which most tests of this package are about.
func (c cable) open(t testing.TB, keys string) hal.Device {
	t.Helper()
	switch {
	case keys == "":
		keys = "?gso=off"
	case !strings.Contains(keys, "gso="):
		keys += "&gso=off"
	}
	dev, err := c.tryOpen(keys)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dev.Close() })
	return dev
}

func (c cable) tryOpen(keys string) (dev hal.Device, err error) {
	err = c.near.Do(func() (err error) {
		dev, err = hal.Open("afxdp:veth0" + keys)
		return err
	})
	return dev, err
}
