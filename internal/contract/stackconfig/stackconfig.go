// Package stackconfig has the settings of a stack.Host that only this module may choose:
//
//	host, err := stack.New(friend.Of((*stack.Host)(nil)).WithInternal(cfg, internal))
package stackconfig

import "time"

// Internal holds those settings. The zero value is that of a host that a program builds itself.
type Internal struct {
	// Grace is how long Close waits for the peers, if that is longer than the default.
	Grace time.Duration

	// SkipsDelivery, if set, is called by Close. If it returns true, Close resets all connections at once.
	SkipsDelivery func() bool

	// DevicesLost, if set, is closed when the host's last device has failed.
	DevicesLost chan<- struct{}

	// UnsentLimit replaces the default of api.UnsentLimit on Ringtail's TCP, in bytes, unless it is zero.
	UnsentLimit int

	// FilterLocal, if set, receives each packet that the host sends only to itself, as an Ethernet frame
	// that it may keep. The packet is lost if it returns false.
	FilterLocal func(frame []byte) (arrives bool)
}
