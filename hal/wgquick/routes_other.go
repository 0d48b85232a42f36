//go:build !linux

package wgquick

import "net/netip"

// A routeTable knows no routes on this system. wireguard-go sends no GSO batches here, so the system fragments long datagrams.
type routeTable struct{}

func openRouteTable() routeTable        { return routeTable{} }
func (routeTable) close()               {}
func (routeTable) mtuTo(netip.Addr) int { return 0 }
func (routeTable) defaultMTU() int      { return 0 }
