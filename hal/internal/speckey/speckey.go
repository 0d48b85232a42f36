// Package speckey defines the keys of a [hal.Spec] that several drivers accept, so that each key has
// the same name, syntax and help everywhere.
//
//	keys := []hal.Key{speckey.MAC("the host's MAC address"), speckey.SharedAddr}
//	…
//	mac, err := speckey.MACOf(spec)
package speckey

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// MAC returns the key "mac" with a driver's own help.
func MAC(help string) hal.Key {
	return hal.Key{Name: "mac", Help: help, Check: func(v string) error {
		_, err := hal.ParseMAC(v)
		return err
	}}
}

// MACOf returns the value of the key "mac" in a spec, or the zero address if the spec has none.
func MACOf(s hal.Spec) (hal.MAC, error) {
	if text := s.Text("mac", ""); text != "" {
		return hal.ParseMAC(text)
	}
	return hal.MAC{}, nil
}

// SharedAddr is the key "addr" of the drivers that can share the kernel's addresses.
var SharedAddr = hal.EnumKey(sharedaddr.Key,
	"share the kernel's addresses by port; --addr kernel sets this key", sharedaddr.Value)

// SharesAddr reports whether a spec asks to share the kernel's addresses.
func SharesAddr(s hal.Spec) bool { return s.Text(sharedaddr.Key, "") == sharedaddr.Value }
