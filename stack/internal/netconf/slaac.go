package netconf

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An autoAddr is a generated address, with the length of its prefix. gVisor generates the link-local one, and the
// host those under advertised prefixes. There are no temporary addresses: a server needs stable ones.
type autoAddr struct {
	netip.Prefix
	usable     bool // no other host has it, or that is not checked
	deprecated bool // new connections prefer other addresses
}

const (
	maxAutoAddrs = 10 // under advertised prefixes, of one interface
	idRetries    = 3  // addresses that are generated after a duplicate (RFC 7217, section 7)
)

// updateAutoAddrs gives an interface an address under each of its valid prefixes, and removes the other generated
// ones. moved is true if those belong to a network that the host has left.
func (i *iface) updateAutoAddrs(moved bool) {
	for _, a := range slices.Clone(i.auto) {
		if a.Addr().IsLinkLocalUnicast() || i.ra.valid.find(a.Masked()) != nil {
			continue
		}
		i.removeAddress(a.Addr())
		i.dropAutoAddr(a.Addr())
		delete(i.ra.duplicates, a.Masked())
		if moved {
			i.m.events.AddressLost(a.Addr())
		}
	}
	for _, e := range i.ra.valid {
		k := slices.IndexFunc(i.auto, func(a autoAddr) bool { return a.Masked() == e.value })
		lifetimes := stack.AddressLifetimes{Deprecated: i.ra.preferred.find(e.value) == nil}
		switch {
		case k < 0 && i.ra.duplicates[e.value] <= idRetries:
			i.addAutoAddr(e.value, lifetimes)
		case k >= 0 && i.auto[k].deprecated != lifetimes.Deprecated:
			i.auto[k].deprecated = lifetimes.Deprecated
			i.m.st.SetAddressLifetimes(i.id, gv.Address(i.auto[k].Addr()), lifetimes)
		}
	}
}

// addAutoAddr generates an address under a prefix (RFC 7217). It is usable when gVisor reports that no other host has it.
func (i *iface) addAutoAddr(p netip.Prefix, lifetimes stack.AddressLifetimes) {
	upper := p.Addr().AsSlice()[:header.IIDOffsetInIPv6Address]
	id := header.AppendOpaqueInterfaceIdentifier(upper, gv.Subnet(p), i.cfg.Name, uint8(i.ra.duplicates[p]), i.m.secret)
	a := netip.PrefixFrom(gv.IP(tcpip.AddrFrom16Slice(id)), p.Bits())
	i.auto = append(i.auto, autoAddr{Prefix: a, deprecated: lifetimes.Deprecated})
	i.resteer()
	if i.m.st.AddProtocolAddress(i.id, gv.ProtocolAddress(a), stack.AddressProperties{PEB: stack.FirstPrimaryEndpoint, Lifetimes: lifetimes}) != nil {
		i.dropAutoAddr(a.Addr()) // it is a configured one
		i.ra.exhausted(a.Addr())
	}
}

// dropAutoAddr records that gVisor no longer has a generated address.
func (i *iface) dropAutoAddr(a netip.Addr) {
	i.auto = slices.DeleteFunc(i.auto, func(o autoAddr) bool { return o.Addr() == a })
	i.resteer()
	i.m.events.Dirty()
}

// exhausted counts a duplicate address for its prefix. It reports whether no further address is generated there.
func (ra *advertised) exhausted(a netip.Addr) bool {
	if ra.duplicates == nil || len(ra.duplicates) > 64 { // those of prefixes that have expired
		ra.duplicates = map[netip.Prefix]int{}
	}
	p := netip.PrefixFrom(a, 64).Masked()
	ra.duplicates[p]++
	return ra.duplicates[p] > idRetries
}

// identifierSecret returns the key of the interface identifiers that the host generates
// (RFC 7217). It makes them opaque, and stable for the host and its devices. So they
// differ from the kernel's if both share a MAC. The key is no real secret: it is derived from names
// and MAC addresses, so that addresses survive a restart.
func identifierSecret(cfg Config) []byte {
	sum := sha256.New()
	fmt.Fprintln(sum, "ringtail link-local", cfg.Name)
	for _, i := range cfg.Interfaces {
		fmt.Fprintln(sum, i.Name, i.Device.Info().MAC)
	}
	return sum.Sum(nil)
}
