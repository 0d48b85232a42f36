package netif

import "github.com/ringtail-net/ringtail/hal"

// MACKey is the key "mac" of a driver's spec, with its help.
func MACKey(help string) hal.Key {
	return hal.Key{Name: "mac", Help: help, Check: func(v string) error {
		_, err := hal.ParseMAC(v)
		return err
	}}
}

// MAC returns the value of the key "mac" in a spec, or the zero address if it has none.
func MAC(s hal.Spec) (hal.MAC, error) {
	if text := s.Text("mac", ""); text != "" {
		return hal.ParseMAC(text)
	}
	return hal.MAC{}, nil
}

// UDPGSOKey is the key "udp-gso" of the drivers that pass UDP GSO packets to the kernel.
var UDPGSOKey = hal.BoolKey("udp-gso", "send batches of datagrams as GSO packets (default on); turn it off if the kernel or the NIC corrupts them")
