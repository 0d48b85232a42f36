// Package ice tests github.com/pion/ice, the ICE implementation for WebRTC, behind the NATs of a
// simulated network. It checks that two agents connect, or fail to connect, as their NAT types
// dictate.
//
// An option gives an agent its network. Copy the adapter hostNet from net_test.go, which works in a
// simulation, on a device and on the kernel's sockets. Give it one of the host's addresses:
//
//	agent, err := ice.NewAgentWithOptions(
//		ice.WithNet(hostNet{net: host.Net(), addr: addr}),
//		ice.WithNetworkTypes([]ice.NetworkType{ice.NetworkTypeUDP4}),
//		ice.WithMulticastDNSMode(ice.MulticastDNSModeDisabled),
//	)
//
// Allow only UDP, because pion's active TCP candidates always use package net. Disable mDNS,
// because it needs a file descriptor, which a host's sockets do not have. For a TURN relay, add
// the further methods that pion calls, such as ListenPacket.
package ice
