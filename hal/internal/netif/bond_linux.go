package netif

import (
	"fmt"

	"github.com/vishvananda/netlink"
)

// MemberWarning returns a warning if an interface is a member of a bond, and otherwise "". Opening
// a member is no error, because a host works there while the switch sends everything to it.
func MemberWarning(nl *netlink.Handle, link *netlink.LinkAttrs) string {
	if _, isMember := link.Slave.(*netlink.BondSlave); !isMember {
		return ""
	}
	return fmt.Sprintf("interface %s is a member of the bond %s, "+
		"so the host misses the packets that arrive at other members: "+
		"use packet:%[2]s, or afxdp:%[2]s?mode=generic with GRO off on every member "+
		"(ethtool -K %[1]s gro off)", link.Name, NameOf(nl, link.MasterIndex))
}
