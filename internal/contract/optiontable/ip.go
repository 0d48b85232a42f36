package optiontable

import "github.com/ringtail-net/ringtail/api"

// An IPOption sets an option for the packets of one IP version, as the levels SOL_IP and SOL_IPV6
// of Linux do. The options of package api set both versions. It cannot be read, and its value must
// be valid. It has no effect on a socket that lacks the version.
type IPOption struct {
	api.Option // nil; only its method is needed
	IPv6       bool
	Name       IPName
	Value      int
}

// An IPName selects an IPOption. TCP has only TTL and TOS.
type IPName uint8

// The names, with the values that each takes.
const (
	TTL           IPName = iota // 1 to 255
	TOS                         // 0 to 255; TCP ignores the ECN bits
	MulticastTTL                // 0 to 255
	MulticastLoop               // 0 or 1
	MTUDiscovery                // MTUDont to MTUOmit
	DontFragment                // 0 or 1; IPV6_DONTFRAG, which forbids fragments in every mode
)

// The modes of MTUDiscovery have the numbers of IP_PMTUDISC_DONT and the others: see ip(7).
const (
	MTUDont = iota
	MTUWant
	MTUDo
	MTUProbe
	MTUInterface
	MTUOmit
)

// ForTCP returns what an option means for a TCP connection of one IP version. For an IPOption that
// is an api.TTL, an api.DSCP, or nil if it concerns the other version. Other options stay as they are.
func ForTCP(o api.Option, ipv6 bool) api.Option {
	ip, ok := o.(IPOption)
	switch {
	case !ok:
		return o
	case ip.IPv6 != ipv6:
		return nil
	case ip.Name == TTL:
		return api.TTL(ip.Value)
	}
	return api.DSCP(ip.Value >> 2)
}
