//go:build !linux

package plainnet

// A StandIn does nothing, because the overlay creates sockets only on Linux.
type StandIn struct{}

// OpenStandIn never fails.
func OpenStandIn() (StandIn, error) { return StandIn{}, nil }

// Replace does nothing.
func (StandIn) Replace([]int, func(error)) {}
