package bridge

import (
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// The old names of what package iplayer has now, until their users import that package.
type (
	// IPWrapper is [iplayer.Wrapper].
	IPWrapper = iplayer.Wrapper
	// Diverted is [iplayer.Diverted].
	Diverted = iplayer.Diverted
	// Arrival is [iplayer.Arrival].
	Arrival = iplayer.Arrival
	// Transit is [iplayer.Transit].
	Transit = iplayer.Transit
)

// NewTransit is [iplayer.NewTransit].
func NewTransit(st *stack.Stack) *Transit { return iplayer.NewTransit(st) }

// QueueSegment is [iplayer.QueueSegment].
func QueueSegment(st *stack.Stack, ep stack.TransportEndpoint, id stack.TransportEndpointID, pkt *stack.PacketBuffer) {
	iplayer.QueueSegment(st, ep, id, pkt)
}

// IsConnected is [iplayer.IsConnected].
func IsConnected(ep stack.TransportEndpoint) bool { return iplayer.IsConnected(ep) }

// LimitMTU is [iplayer.LimitMTU].
func LimitMTU(ep stack.NetworkEndpoint, mtu int) { iplayer.LimitMTU(ep, mtu) }

// Forwards is [iplayer.Forwards].
func Forwards(ep stack.NetworkEndpoint) bool { return iplayer.Forwards(ep) }
