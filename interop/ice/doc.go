// Package ice tests github.com/pion/ice, the ICE implementation for WebRTC, behind the NATs of a
// simulated network. It checks that two agents connect, or fail to connect, as their NAT types
// dictate.
//
// An option gives an agent its network. The adapter hostNet in net_test.go works for any program
// that uses pion:
//
//	agent, err := ice.NewAgentWithOptions(
//		ice.WithNet(hostNet{host: host}),
//		ice.WithNetworkTypes([]ice.NetworkType{ice.NetworkTypeUDP4}),
//		ice.WithMulticastDNSMode(ice.MulticastDNSModeDisabled),
//	)
//
// Allow only UDP, because pion's active TCP candidates always use package net. Disable mDNS,
// because it needs a file descriptor, which a host's sockets do not have.
package ice
