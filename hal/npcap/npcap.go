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
//
//   - The host's IP addresses must differ from those of Windows, and IP forwarding must be off on the
//     adapter. IPv4 or IPv6 must be enabled there. A second host with the same address is detected only
//     if it is on another machine.
//   - The driver loads wpcap.dll only from System32\Npcap. If Npcap was installed for administrators
//     only, run the program as an administrator.
//   - With promiscuous=off, expect only IPv4 to work. mac= gives the host its own MAC address, which a
//     gateway needs.
//   - Frames need complete checksums. If ping works and TCP does not, turn off the checksum offload of
//     a peer on the same computer. According to Microsoft's documentation, receive segment coalescing
//     can leave checksums invalid too, so try "Disable-NetAdapterRsc -Name ADAPTER" if uploads stall.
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
