package tun

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

func init() {
	hal.Register(hal.Driver{
		Name:    "tun",
		Summary: "IP packets to and from this machine's kernel, without Ethernet (TUN)",
		Target:  "interface name, or nothing: the kernel chooses",
		Keys: []hal.Key{
			hal.PrefixKey("host", "address of the kernel's end, which is brought up"),
			hal.BoolKey("persist", "the interface outlives the device"),
			hal.TextKey("owner", "user (name or number) who may open a created interface later"),
			hal.TextKey("netns", "network namespace of the interface: a name or a path"),
			hal.IntKey("mtu", minMTU, maxMTU, "longest IP packet"),
		},
		Open: func(s hal.Spec) (hal.Device, error) {
			if err := netif.CheckName(s.Target); err != nil {
				return nil, err
			}
			return openInterface(config{
				name: s.Target, hosts: s.Prefixes("host"), persist: s.Bool("persist", false),
				owner: s.Text("owner", ""), netns: s.Text("netns", ""), mtu: s.Int("mtu", 0),
			})
		},
		Probe: probe,
	})
}

// config describes an interface of the kernel by the keys of its spec.
type config struct {
	name    string
	hosts   []netip.Prefix
	persist bool
	owner   string
	netns   string
	mtu     int // 0: the interface's
}
