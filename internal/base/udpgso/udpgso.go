// Package udpgso decides whether UDP GSO packets may be passed to Linux. The drivers and package
// gateway share it, so that a program's datagrams are equally safe on each path.
//
// UDP GSO is on wherever the kernel supports it, except on Linux 7.0. With some NICs, that kernel
// corrupts a GSO packet whose datagrams all have the same length, which is the only kind that a
// host sends. Commits 5f17ae0f595a and 78effd896eee fix the bug in 7.0.11 and 7.1. We can't tell
// from the release whether a kernel has them, because distributions keep its third number at zero.
// So the whole series is suspect, and a user who knows better says udp-gso=on.
package udpgso

import (
	"strings"

	"github.com/ringtail-net/ringtail/hal"
)

// Key is the key "udp-gso" of a spec.
var Key = hal.BoolKey("udp-gso", "send batches of datagrams as GSO packets (default on, except on Linux 7.0); "+
	"turn it off if they arrive corrupted or not at all")

// Release returns the running kernel's release, as uname -r does. Tests replace it, at a time when
// no device is being opened.
var Release = runningRelease

// A Rule decides for one device. The zero value is the default for the running kernel.
type Rule struct {
	Forced bool // the spec has udp-gso=on
}

// FromSpec returns the rule for a spec, and whether the spec has udp-gso=off. That is a separate
// result because the drivers export it, as Config.NoUDPGSO.
func FromSpec(s hal.Spec) (r Rule, isOff bool) {
	return Rule{Forced: s.Bool(Key.Name, false)}, !s.Bool(Key.Name, true)
}

// Apply returns those of the supported transmit offloads that the device may offer. If it removes
// [hal.USO] although the user didn't ask for that, it also returns a warning for [hal.Info].
func (r Rule) Apply(supported hal.Offload, isOff bool) (offered hal.Offload, warning string) {
	switch {
	case isOff || supported&hal.USO == 0:
		return supported &^ hal.USO, ""
	case r.Forced || !strings.HasPrefix(Release(), "7.0."):
		return supported, ""
	}
	return supported &^ hal.USO, "UDP GSO is off, which slows down QUIC and other bulk UDP senders, " +
		"because Linux 7.0 can corrupt such packets: add the key udp-gso=on if this kernel has " +
		"the fixes of 7.0.11, or udp-gso=off to silence this warning"
}
