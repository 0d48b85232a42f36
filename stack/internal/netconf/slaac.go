package netconf

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An autoAddr is a generated address, with the length of its prefix. gVisor generates the
// link-local address, and the Manager generates the addresses under advertised prefixes. There are
// no temporary addresses, because a server needs stable addresses.
type autoAddr struct {
	netip.Prefix
	usable     bool // the address has passed duplicate address detection, or is not checked
	deprecated bool // new connections prefer other addresses
}

const (
	maxAutoAddrs = 10 // the limit on an interface's addresses under advertised prefixes
	idRetries    = 3  // the limit on addresses generated after a duplicate (RFC 7217, section 7)
)

// makeRoomForPrefix removes the deprecated prefix that was advertised least recently, if the
// interface has its maximum of addresses. Old prefixes may stay valid for weeks, so a network that
// renumbers daily would otherwise leave the host without a working address.
func (i *iface) makeRoomForPrefix(now time.Time) {
	ra := &i.ra
	if len(ra.valid) < maxAutoAddrs {
		return
	}
	ra.preferred.prune(now, time.Time{}) // the current advertisement may have deprecated a prefix
	isPreferred := func(e entry[netip.Prefix]) bool { return ra.preferred.find(e.value) != nil }
	deprecated := slices.DeleteFunc(slices.Clone(ra.valid), isPreferred)
	if len(deprecated) == 0 {
		return
	}
	stalest := slices.MinFunc(deprecated, func(a, b entry[netip.Prefix]) int { return a.seen.Compare(b.seen) })
	ra.valid.remove(stalest.value)
	ra.onLink.remove(stalest.value)
	i.log(slog.LevelDebug, "a deprecated prefix is removed to make room for a new prefix", "prefix", stalest.value)
}

// updateAutoAddrs gives an interface an address under each of its valid prefixes, and removes the
// other generated addresses. moved is true if the removed addresses belong to a network that the
// host has left.
func (i *iface) updateAutoAddrs(moved bool) {
	for _, a := range slices.Clone(i.auto) {
		if a.Addr().IsLinkLocalUnicast() || i.ra.valid.find(a.Masked()) != nil {
			continue
		}
		i.removeAddress(a.Addr())
		i.dropAutoAddr(a.Addr())
		delete(i.ra.duplicates, a.Masked())
		if moved {
			i.m.loseAddress(a.Addr())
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

// addAutoAddr generates an address under a prefix (RFC 7217). The address becomes usable when
// gVisor reports that no other host has it.
func (i *iface) addAutoAddr(p netip.Prefix, lifetimes stack.AddressLifetimes) {
	upper := p.Addr().AsSlice()[:header.IIDOffsetInIPv6Address]
	id := header.AppendOpaqueInterfaceIdentifier(upper, gv.Subnet(p), i.cfg.Name, uint8(i.ra.duplicates[p]), i.m.secret)
	a := netip.PrefixFrom(gv.IP(tcpip.AddrFrom16Slice(id)), p.Bits())
	i.auto = append(i.auto, autoAddr{Prefix: a, deprecated: lifetimes.Deprecated})
	i.resteer()
	properties := stack.AddressProperties{PEB: stack.FirstPrimaryEndpoint, Lifetimes: lifetimes}
	err := i.m.st.AddProtocolAddress(i.id, gv.ProtocolAddress(a), properties)
	if err != nil { // the same address is configured
		i.dropAutoAddr(a.Addr())
		i.ra.countDuplicate(a.Addr())
	}
}

// dropAutoAddr records that gVisor no longer has a generated address.
func (i *iface) dropAutoAddr(a netip.Addr) {
	i.auto = slices.DeleteFunc(i.auto, func(o autoAddr) bool { return o.Addr() == a })
	i.resteer()
	i.m.events.Dirty()
}

// countDuplicate counts a duplicate address for its prefix. It reports whether the prefix has no
// retries left.
func (ra *advertised) countDuplicate(a netip.Addr) (exhausted bool) {
	// A map of this size is full of prefixes that have expired.
	if ra.duplicates == nil || len(ra.duplicates) > 64 {
		ra.duplicates = map[netip.Prefix]int{}
	}
	p := netip.PrefixFrom(a, 64).Masked()
	ra.duplicates[p]++
	return ra.duplicates[p] > idRetries
}

// identifierSecret returns the key of the interface identifiers that the host generates (RFC 7217).
// The key makes the identifiers opaque, and stable for the host and its devices. They therefore
// differ from the kernel's identifiers, even if both share a MAC address. The key is not really
// secret: it is derived from names and MAC addresses, so that addresses survive a restart.
func identifierSecret(cfg Config) []byte {
	sum := sha256.New()
	fmt.Fprintln(sum, "ringtail link-local", cfg.Name)
	for _, i := range cfg.Interfaces {
		fmt.Fprintln(sum, i.Name, i.Device.Info().MAC)
	}
	return sum.Sum(nil)
}
