package netwatch

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Forwarding asks the kernel where it forwards the packets that arrive at an interface. It is
// not safe for concurrent use.
type Forwarding struct{ conn *conn }

// OpenForwarding returns a Forwarding for the namespace of the calling thread. The caller must
// close it.
func OpenForwarding() (*Forwarding, error) {
	c, err := newConn()
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}
	return &Forwarding{c}, nil
}

// Close closes the socket.
func (f *Forwarding) Close() { f.conn.close() }

// A Detour describes how the kernel forwards the packets for an address to another interface.
type Detour struct {
	Addr    netip.Addr
	In, Out string // the names of the interfaces
	Setting string // the file below /proc/sys that has turned forwarding on
}

// FindDetour returns the first of addrs whose packets the kernel would forward from the interface
// with an index to another one. It follows the kernel's routing, including rules and rp_filter,
// but not its firewall. A request that fails counts as no route.
func (f *Forwarding) FindDetour(index int, addrs []netip.Addr) (d Detour, found bool) {
	d.In = f.conn.interfaceName(index)
	setting4, setting6 := f.settings(index, d.In)
	if setting4 == "" && setting6 == "" {
		return Detour{}, false
	}
	neighbors := f.neighbors(index)
	for _, addr := range addrs {
		d.Addr, d.Setting = addr.Unmap(), setting6
		if d.Addr.Is4() {
			d.Setting = setting4
		}
		if d.Setting == "" || d.Addr.Is6() && d.Addr.IsLinkLocalUnicast() {
			continue
		}
		// The route depends on the client, whom we don't know yet. The address itself stands for
		// the clients in its subnet, and a strict rp_filter may admit only those in the kernel's.
		for _, client := range append(neighbors, d.Addr) {
			if out := f.exit(index, client, d.Addr); out != index {
				d.Out = f.conn.interfaceName(out)
				return d, true
			}
		}
	}
	return Detour{}, false
}

// exit returns the interface by which a packet leaves, or in if it isn't forwarded.
func (f *Forwarding) exit(in int, from, to netip.Addr) int {
	if from.Is4() != to.Is4() {
		return in
	}
	request := f.conn.routeRequest(from, to, unix.IPPROTO_TCP).withUint32(unix.RTA_IIF, uint32(in))
	if r, err := f.conn.getRoute(request); err == nil && r.kind == unix.RTN_UNICAST {
		return r.index
	}
	return in
}

// neighbors returns the addresses next to the kernel's IPv4 addresses on an interface.
func (f *Forwarding) neighbors(index int) (list []netip.Addr) {
	subnets := map[netip.Prefix]bool{}
	for _, a := range f.addrs4(index) {
		if own := a.prefix.Addr(); a.index == index && !subnets[a.prefix.Masked()] {
			subnets[a.prefix.Masked()] = true
			list = append(list, own.Prev(), own.Next())
		}
	}
	return list
}

// addrs4 returns the IPv4 addresses of an interface, or before Linux 4.20 those of all. The kernel
// has to filter them, because each change of a link causes a check, and a node of Kubernetes may have
// an address for each of thousands of services.
func (f *Forwarding) addrs4(index int) []kernelAddr {
	header := [unix.SizeofIfAddrmsg]byte{unix.AF_INET}
	native.PutUint32(header[4:], uint32(index))
	addrs, _ := dump(f.conn, unix.RTM_GETADDR, header[:], parseAddr)
	return addrs
}

// settings returns the file that makes an interface forward, or "", for each IP version. It asks
// by netlink, because /proc/sys may be hidden, or show another namespace.
func (f *Forwarding) settings(index int, name string) (ipv4, ipv6 string) {
	if f.isOn(unix.AF_INET, index) {
		ipv4 = "net/ipv4/conf/" + name + "/forwarding"
	}
	const all = -1 // NETCONFA_IFINDEX_ALL
	switch {
	case f.isOn(unix.AF_INET6, all):
		ipv6 = "net/ipv6/conf/all/forwarding"
	case f.isForced(index):
		ipv6 = "net/ipv6/conf/" + name + "/force_forwarding"
	}
	return ipv4, ipv6
}

// isOn returns the setting forwarding of an interface.
func (f *Forwarding) isOn(family byte, index int) bool {
	const ifindex, forwarding = 1, 2 // NETCONFA_IFINDEX and NETCONFA_FORWARDING
	header := [4]byte{family}        // struct netconfmsg, with its padding
	response, err := f.conn.get(f.conn.begin(unix.RTM_GETNETCONF, header[:]).withUint32(ifindex, uint32(index)), len(header))
	return err == nil && uint32Of(attribute(response[len(header):], forwarding)) != 0
}

// isForced returns IPv6's setting force_forwarding of an interface, which is new in Linux 6.17.
func (f *Forwarding) isForced(index int) bool {
	var header [unix.SizeofIfInfomsg]byte
	native.PutUint32(header[4:], uint32(index))
	link, err := f.conn.get(f.conn.begin(unix.RTM_GETLINK, header[:]), len(header))
	if err != nil {
		return false
	}
	settings := attribute(attribute(attribute(link[len(header):], unix.IFLA_AF_SPEC), unix.AF_INET6), unix.IFLA_INET6_CONF)
	const offset = 4 * 59 // of DEVCONF_FORCE_FORWARDING
	return len(settings) > offset && uint32Of(settings[offset:]) != 0
}
