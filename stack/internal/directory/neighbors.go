package directory

import "net/netip"

// neighborBuckets is enough for 8,192 neighbors. With more, some strangers count as neighbors.
const neighborBuckets = 4096

// SetGateways records the host's routers and DHCP servers. The Directory keeps the slice.
func (d *Directory) SetGateways(addrs []netip.Addr) { d.gateways.Store(&addrs) }

// AddNeighbor implements bridge.Neighbors.
func (d *Directory) AddNeighbor(ip netip.Addr) { d.neighbors.add(d.hash(address{ip: ip})) }

// RemoveNeighbor implements bridge.Neighbors.
func (d *Directory) RemoveNeighbor(ip netip.Addr) { d.neighbors.remove(d.hash(address{ip: ip})) }

func (d *Directory) hasNeighbor(ip netip.Addr) bool { return d.neighbors.has(d.hash(address{ip: ip})) }
