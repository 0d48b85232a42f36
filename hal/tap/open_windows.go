package tap

import (
	"crypto/sha256"
	"fmt"
	"os"

	"github.com/songgao/water"

	"github.com/ringtail-net/ringtail/hal"
)

func open(c Config) (hal.Device, error) {
	if len(c.Hosts) > 0 || c.Persist || c.Owner != "" || c.Queues > 1 || c.NetNS != "" || len(c.FDs) > 0 {
		return nil, fmt.Errorf("on Windows a TAP adapter is set up by the control panel; only mtu and mac may be given: %w", hal.ErrNotSupported)
	}
	ifce, err := openAdapter(func(id string) (*water.Interface, error) {
		return water.New(water.Config{
			DeviceType:             water.TAP,
			PlatformSpecificParams: water.PlatformSpecificParams{ComponentID: id, InterfaceName: c.Name},
		})
	})
	if err != nil {
		return nil, fmt.Errorf("TAP adapter %q (%s): %w", c.Name, howTo, err)
	}
	if c.MTU == 0 {
		c.MTU = defaultMTU
	}
	if c.MAC == (hal.MAC{}) {
		c.MAC = stableMAC(ifce.Name())
	}
	return newBlockingDevice(ifce.Name(), ifce, c.MAC, c.MTU), nil
}

const howTo = "installed with OpenVPN, as TAP-Windows; opening it may need an administrator"

// stableMAC returns a MAC address for our end of an adapter. It is the same each time,
// because other stations keep it in their neighbor tables. It is locally administered.
func stableMAC(name string) hal.MAC {
	host, _ := os.Hostname() // if it fails, the name still differs in most cases
	sum := sha256.Sum256(fmt.Appendf(nil, "ringtail tap %s %s", name, host))
	m := hal.MAC(sum[:6])
	m[0] = m[0]&^1 | 2
	return m
}

// probe returns nil: only opening an adapter shows whether there is one.
func probe() error { return nil }

func targets() []hal.Fact { return nil }
