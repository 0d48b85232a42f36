package afxdp

import (
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// queryNIC is a [genlQuerier] for a NIC with one queue, whose receive ring has 1,024 slots.
func queryNIC(family string, command uint8, _ *nl.RtAttr) map[uint16][]byte {
	if family != "ethtool" {
		return nil
	}
	switch command {
	case unix.ETHTOOL_MSG_CHANNELS_GET:
		return map[uint16][]byte{unix.ETHTOOL_A_CHANNELS_COMBINED_COUNT: nl.Uint32Attr(1)}
	case unix.ETHTOOL_MSG_RINGS_GET:
		return map[uint16][]byte{
			unix.ETHTOOL_A_RINGS_RX:     nl.Uint32Attr(1024),
			unix.ETHTOOL_A_RINGS_RX_MAX: nl.Uint32Attr(4096),
			unix.ETHTOOL_A_RINGS_TX:     nl.Uint32Attr(512),
		}
	}
	return nil
}

func TestOnlyANICNegotiatesItsLink(t *testing.T) {
	for link, want := range map[netlink.Link]bool{new(netlink.Device): true, new(netlink.Veth): false, new(netlink.Bond): false} {
		d := &device{iface: new(iface)}
		d.iface.readHardware(link, queryNIC)
		if got := d.NegotiatesLink(); got != want {
			t.Errorf("a link of type %s: got %t, want %t", link.Type(), got, want)
		}
	}
}

func TestZeroCopyFillsTheRingThatTheNICReports(t *testing.T) {
	i := new(iface)
	i.readHardware(new(netlink.Device), queryNIC)
	if got := i.frames(Config{Copy: "zero", Frames: 256}); got != 2048 {
		t.Errorf("a queue has %d frames, want 2048", got)
	}
}

// In zero-copy mode, a small chunk of Intel's older NICs would not hold a full packet.
func TestChunkSuitsTheNIC(t *testing.T) {
	for _, c := range []struct {
		driver, copying string
		want            int
	}{{"ixgbe", "zero", maxChunk}, {"ixgbe", "", minChunk}, {"ice", "zero", minChunk}} {
		if got := nic(c.driver, xdpZeroCopy).chunk(Config{Copy: c.copying}); got != c.want {
			t.Errorf("%+v: a chunk has %d bytes", c, got)
		}
	}
}
