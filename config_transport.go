package ringtail

import (
	"fmt"
	"strings"

	"github.com/ringtail-net/ringtail/internal/contract/transports"
)

// This file checks a Config whose HAL is kernel: or rdma:.

// transport returns the transport that HAL names, or nil. validateSpec reports a bad spec.
func (c *Config) transport() *transports.Transport {
	t, _ := transports.Find(c.HAL)
	return t
}

// A usedSetting is a setting, and whether a Config has it.
type usedSetting struct {
	name  string
	isSet bool
}

// namesOfSet returns the names of the settings that are set, separated by commas.
func namesOfSet(all []usedSetting) string {
	var names []string
	for _, s := range all {
		if s.isSet {
			names = append(names, s.name)
		}
	}
	return strings.Join(names, ", ")
}

// ignoredBy names the settings that t runs without, so that one flag can take a service back to the kernel.
// BlockThread, NoAddressCheck and Seed need no mention: they change nothing that a user of t could miss.
func (c *Config) ignoredBy(t *transports.Transport) string {
	tcp := !t.OwnStreams
	return namesOfSet([]usedSetting{
		{"--gateway", len(c.Gateways) > 0},
		{"--mtu", c.MTU != 0},
		{"--cores", c.Cores > 1 && !t.HasCores},
		{"--sleep", c.Sleep > 0 || tcp && c.Sleep < 0},
		{"--read-buffer", tcp && c.ReadBuffer != 0},
		{"--write-buffer", tcp && c.WriteBuffer != 0},
		{"--congestion", c.Congestion != ""},
		{"--tcp", c.TCP != ""},
		{"--rack", c.RACK},
		{"--max-conns", c.Limits.Conns != 0},
		{"--max-conns-per-peer", c.Limits.ConnsPerPeer != 0},
		{"--max-memory (except on package server)", c.Limits.Memory != 0},
		{"--max-memory-per-peer", c.Limits.MemoryPerPeer != 0},
		{"--max-time-wait", c.Limits.TimeWait != 0},
		{"--max-neighbors", c.Limits.Neighbors != 0},
		{"Limits.Backlog", c.Limits.Backlog != 0},
		{"--faults off", c.Faults != ""}, // validateTransport has rejected all other faults
		{"--kernel", !tcp && c.onKernel.String() != ""},
	})
}

// anyAddress is the remedy for an address that a transport cannot have. Open never takes this step itself,
// because that would open the service on every interface.
const anyAddress = "name one address of this machine, or listen on all of them with --addr kernel"

// validateTransport returns an error for the settings that t neither has nor may ignore.
func (c *Config) validateTransport(t *transports.Transport) error {
	requests := namesOfSet([]usedSetting{{"--addr dhcp", c.DHCP}, {"--addr slaac", c.SLAAC}})
	needs := namesOfSet([]usedSetting{
		{"--faults", injectsFaults(c.Faults)}, {"--pcap", c.Pcap != ""}, {"Config.Acked", !t.OwnStreams && c.Acked},
	})
	switch {
	case requests != "":
		return fmt.Errorf("%s: is the operating system's own network, which has no %s: %s", t.Name, requests, anyAddress)
	case needs != "":
		return fmt.Errorf("%s: is the operating system's own network, which has no %s: remove that setting, or name a device (ringtail drivers)",
			t.Name, needs)
	case len(c.Addrs) > 1:
		return fmt.Errorf("%s: cannot listen on %d addresses: %s", t.Name, len(c.Addrs), anyAddress)
	case c.ReadBuffer < 0 || c.WriteBuffer < 0:
		return fmt.Errorf("buffers of %d and %d bytes (--read-buffer, --write-buffer): a size cannot be negative", c.ReadBuffer, c.WriteBuffer)
	}
	return nil
}
