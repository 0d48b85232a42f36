// Package npcap is the driver for raw Ethernet frames on Windows. It runs a Ringtail host on a
// network adapter alongside the Windows stack, through the pcap API of Npcap (https://npcap.com).
// It does not need cgo. Users install Npcap themselves, under its own licence. The driver has been
// tested only against Wine's implementation of the pcap API, never on Windows.
//
//	import _ "github.com/ringtail-net/ringtail/hal/npcap"
//
//	// Windows keeps its addresses on the adapter. The Ringtail host has its own
//	// IP addresses and the same MAC address.
//	dev, err := hal.Open("npcap:Ethernet 2")
//	if err != nil { … } // the error names the remedy
//
// The target is the adapter's friendly name, its description, its GUID in braces, or its Npcap name
// (\Device\NPF_{GUID}). The command "ringtail drivers npcap" lists the adapters.
//
// This is not kernel bypass: Npcap copies every frame, and Windows receives the frames too. The
// device has one queue and no offloads. It requests promiscuous mode, because the pcap API has no
// other way to receive multicast groups that Windows has not joined, which IPv6 requires. If an
// adapter refuses promiscuous mode, use promiscuous=off.
//
// Windows and the Ringtail host do not receive each other's frames, so use another machine as the
// client.
package npcap

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/speckey"
)

func init() {
	hal.Register(hal.Driver{
		Name:    "npcap",
		Summary: "Npcap on a Windows network adapter, alongside Windows' own stack",
		Target:  "adapter name",
		Keys: []hal.Key{
			speckey.MAC("a separate MAC address for the host (default: the adapter's)"),
			hal.BoolKey("promiscuous", "put the adapter into promiscuous mode, which IPv6 and mac= need (default on)"),
		},
		Open:    open,
		Probe:   probe,
		Inspect: inspect,
		Targets: targets,
	})
}
