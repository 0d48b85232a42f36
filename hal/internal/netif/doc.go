// Package netif inspects and configures the network interfaces of Linux for the drivers that open
// them: their namespaces, addresses, routes and TUN files, and the capabilities that these need.
// Its errors name the command that fixes the problem.
//
//	err := netif.InNetNS("blue", func() error {
//		route, err := netif.DefaultRouteOf("eth1")
//		…
//	})
//
// A function that takes no netlink handle or socket works in the namespace of the calling thread.
// To follow changes, use package netwatch.
package netif
