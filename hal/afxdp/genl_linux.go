package afxdp

import (
	"cmp"
	"encoding/binary"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// This file reads facts about an interface by generic netlink. The XDP features need a newer
// kernel than the driver does, and an interface may not support the other requests. So callers
// also work without an answer.

// genlHeader is the command and the version of a request. The library's own type for it is two
// bytes too short, so the rest, which must be zero, has arbitrary values.
//
// Upstream cause: nl.Genlmsg is two bytes long, but its Serialize method returns four bytes. The
// kernel's newer families require the two extra bytes to be zero. Proposed fix: Add two reserved
// bytes to the struct.
type genlHeader [nl.SizeofGenlmsg]byte

// Len and Serialize implement [nl.NetlinkRequestData].
func (h genlHeader) Len() int          { return len(h) }
func (h genlHeader) Serialize() []byte { return h[:] }

// A genlQuerier sends one request to a family and returns the attributes of the answer, or nil if
// there is none. Tests imitate a NIC with it, because no virtual interface reports a ring.
type genlQuerier func(family string, command uint8, about *nl.RtAttr) map[uint16][]byte

// genlQuery is the [genlQuerier] that asks the kernel.
func genlQuery(family string, command uint8, about *nl.RtAttr) map[uint16][]byte {
	// The library's function for this has the short header, too.
	name := nl.NewRtAttr(nl.GENL_CTRL_ATTR_FAMILY_NAME, nl.ZeroTerminated(family))
	id := genlRequest(nl.GENL_ID_CTRL, nl.GENL_CTRL_CMD_GETFAMILY, name)[nl.GENL_CTRL_ATTR_FAMILY_ID]
	if len(id) != 2 {
		return nil
	}
	return genlRequest(int(binary.NativeEndian.Uint16(id)), command, about)
}

func genlRequest(family int, command uint8, about *nl.RtAttr) map[uint16][]byte {
	req := nl.NewNetlinkRequest(family, 0)
	req.AddData(genlHeader{command, 1})
	req.AddData(about)
	msgs, err := req.Execute(unix.NETLINK_GENERIC, 0)
	if err != nil || len(msgs) == 0 || len(msgs[0]) < nl.SizeofGenlmsg {
		return nil
	}
	return attributes(msgs[0][nl.SizeofGenlmsg:])
}

// attributes returns the values of netlink attributes by their types, or nil if b is malformed.
func attributes(b []byte) map[uint16][]byte {
	attrs, err := nl.ParseRouteAttr(b)
	if err != nil {
		return nil
	}
	m := map[uint16][]byte{}
	for _, a := range attrs {
		m[a.Attr.Type&^unix.NLA_F_NESTED] = a.Value
	}
	return m
}

func toInt(b []byte) int {
	switch len(b) {
	case 4:
		return int(binary.NativeEndian.Uint32(b))
	case 8:
		return int(binary.NativeEndian.Uint64(b))
	}
	return 0
}

// queuesOf returns how many queues an interface has for both directions, as ethtool -l shows,
// and how many it could have. An interface may have been created with more than it uses.
func queuesOf(query genlQuerier, a *netlink.LinkAttrs) (now, most int) {
	about := nl.NewRtAttr(unix.ETHTOOL_A_CHANNELS_HEADER|unix.NLA_F_NESTED, nil)
	about.AddRtAttr(unix.ETHTOOL_A_HEADER_DEV_INDEX, nl.Uint32Attr(uint32(a.Index)))
	ch := query("ethtool", unix.ETHTOOL_MSG_CHANNELS_GET, about)
	count := func(common, rx uint16) int { // the number for tx follows that for rx
		return toInt(ch[common]) + min(toInt(ch[rx]), toInt(ch[rx+1]))
	}
	now = count(unix.ETHTOOL_A_CHANNELS_COMBINED_COUNT, unix.ETHTOOL_A_CHANNELS_RX_COUNT)
	most = count(unix.ETHTOOL_A_CHANNELS_COMBINED_MAX, unix.ETHTOOL_A_CHANNELS_RX_MAX)
	if now == 0 {
		now = max(1, min(cmp.Or(rxRingsOf(a.Name), a.NumRxQueues), a.NumTxQueues))
	}
	return now, max(now, most)
}

// rxRingsOf returns how many receive queues an interface uses, or 0 if its driver does not report
// the number. It is needed for ixgbevf, which reports no channels, and which allocates eight queues
// but uses only two.
func rxRingsOf(name string) int {
	nfc := make([]byte, 192) // struct ethtool_rxnfc
	binary.NativeEndian.PutUint32(nfc, unix.ETHTOOL_GRXRINGS)
	if ethtool(name, nfc) != nil {
		return 0
	}
	return int(binary.NativeEndian.Uint64(nfc[8:]))
}

// rxSlotsOf returns how many slots the receive ring of each queue has, as ethtool -g shows, or 0 if
// the interface has none.
func rxSlotsOf(query genlQuerier, index int) int {
	about := nl.NewRtAttr(unix.ETHTOOL_A_RINGS_HEADER|unix.NLA_F_NESTED, nil)
	about.AddRtAttr(unix.ETHTOOL_A_HEADER_DEV_INDEX, nl.Uint32Attr(uint32(index)))
	return toInt(query("ethtool", unix.ETHTOOL_MSG_RINGS_GET, about)[unix.ETHTOOL_A_RINGS_RX])
}

// stripsVLANTags reports whether an interface removes VLAN tags from received frames:
// rx-vlan-offload of ethtool -k.
func stripsVLANTags(query genlQuerier, index int) bool {
	const rxVLAN = 8 // NETIF_F_HW_VLAN_CTAG_RX_BIT
	about := nl.NewRtAttr(unix.ETHTOOL_A_FEATURES_HEADER|unix.NLA_F_NESTED, nil)
	about.AddRtAttr(unix.ETHTOOL_A_HEADER_DEV_INDEX, nl.Uint32Attr(uint32(index)))
	about.AddRtAttr(unix.ETHTOOL_A_HEADER_FLAGS, nl.Uint32Attr(unix.ETHTOOL_FLAG_COMPACT_BITSETS))
	active, err := nl.ParseRouteAttr(query("ethtool", unix.ETHTOOL_MSG_FEATURES_GET, about)[unix.ETHTOOL_A_FEATURES_ACTIVE])
	if err != nil {
		return false
	}
	for _, a := range active {
		if a.Attr.Type == unix.ETHTOOL_A_BITSET_VALUE && len(a.Value) >= 4 {
			return binary.NativeEndian.Uint32(a.Value)>>rxVLAN&1 != 0
		}
	}
	return false
}

// xdpFeatures are the abilities of an interface's driver: enum netdev_xdp_act.
type xdpFeatures int

const (
	xdpNative   xdpFeatures = 1 << 0
	xdpRedirect xdpFeatures = 1 << 1
	xdpZeroCopy xdpFeatures = 1 << 3
	xdpRxSG     xdpFeatures = 1 << 5

	xdpUnknown xdpFeatures = 1 << 30 // not reported: before Linux 6.3
)

// featuresOf reads the features of an interface: NETDEV_CMD_DEV_GET.
func featuresOf(query genlQuerier, index int) xdpFeatures {
	const (
		devGet   = 1
		ifindex  = 1
		features = 3
	)
	dev := query("netdev", devGet, nl.NewRtAttr(ifindex, nl.Uint32Attr(uint32(index))))
	if f, ok := dev[features]; ok {
		return xdpFeatures(toInt(f))
	}
	return xdpUnknown
}

// has reports whether a feature is known to be there.
func (f xdpFeatures) has(x xdpFeatures) bool { return f&xdpUnknown == 0 && f&x == x }

// lacks reports whether a feature is known to be missing.
func (f xdpFeatures) lacks(x xdpFeatures) bool { return f&xdpUnknown == 0 && f&x != x }

func (f xdpFeatures) describe(x xdpFeatures) string {
	switch {
	case f.has(x):
		return "yes"
	case f.lacks(x):
		return "no"
	}
	return "the kernel does not say"
}
