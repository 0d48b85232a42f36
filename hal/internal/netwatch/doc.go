// Package netwatch follows the network configuration of the Linux kernel through rtnetlink(7), for
// drivers that share an interface with the kernel. It needs no capability.
//
// A [NetworkWatch] keeps a current copy of the addresses, routes and neighbours of one interface:
//
//	watch, err := netwatch.WatchNetwork(index)
//	if err != nil { … }
//	defer watch.Close()
//	stop := watch.Follow(func(n *sharedaddr.Network) { … })
package netwatch
