// Package npcap is the driver for raw Ethernet frames on Windows. It puts a second host on an adapter, beside Windows'
// own stack, through the pcap API of Npcap (https://npcap.com). It needs no cgo. Users install Npcap themselves, under
// its own licence.
//
//	import _ "github.com/ringtail-net/ringtail/hal/npcap"
//
//	// Windows keeps its addresses on the adapter. Our host has other IP addresses and
//	// the same MAC address.
//	dev, err := hal.Open("npcap:Ethernet 2")
//	if err != nil { … } // names the remedy
//
// The target is the adapter's friendly name, its description, its GUID in braces, or Npcap's name for it
// (\Device\NPF_{GUID}). The command "ringtail drivers npcap" lists the adapters.
//
// This is no kernel bypass: Npcap copies every frame, and Windows receives the frames too. The device has one queue and no
// offloads. It asks for promiscuous mode, because the pcap API has no other way to receive the multicast groups that
// Windows has not joined, which IPv6 needs. For an adapter that refuses this mode, use promiscuous=off.
//
// The driver has run only against wine's implementation of the pcap API, and never on Windows.
//
// Note: Windows and our host do not receive each other's frames. Use another machine as the client.
package npcap

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

func init() {
	hal.Register(hal.Driver{
		Name:    "npcap",
		Summary: "raw frames on an adapter of Windows, beside its own stack (Npcap)",
		Target:  "adapter name",
		Keys: []hal.Key{
			netif.MACKey("MAC address of our own beside that of Windows (default: the adapter's)"),
			hal.BoolKey("promiscuous", "put the adapter into promiscuous mode, which IPv6 and mac= need (default on)"),
		},
		Open:    open,
		Probe:   probe,
		Inspect: inspect,
		Targets: targets,
	})
}
