package afxdp

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// TestGenericModeRefused: TCP does not work where the filter runs in generic mode only, and GSO
// packets and partial checksums arrive. Open refuses, and names the remedy.
func TestGenericModeRefused(t *testing.T) {
	for kind, commands := range map[string][]string{
		"macvlan": {"link add m0 link veth0 type macvlan mode bridge"},
		"bridge":  {"link add m0 type bridge", "link set veth0 master m0"},
		"tap":     {"tuntap add m0 mode tap"},
	} {
		t.Run(kind, func(t *testing.T) {
			c := sharedCable(t)
			for _, args := range append(commands, "link set m0 up") {
				c.near.Run("ip", strings.Fields(args)...)
			}
			c.checkRefusal(t, "m0", "use packet:m0", "native XDP")
			c.checkRefusal(t, "m0?mode=native", "ethtool -K SENDER tso off", "native XDP")
			c.checkRefusal(t, "m0?mode=generic", "", "")
			if kind == "macvlan" {
				c.checkRefusal(t, "m0?mode=generic&filter=mac:02:00:00:00:07:07", "its own MAC address only", "MAC address")
			}
			facts, err := c.inspect(t, "m0?mode=generic")
			if err != nil {
				t.Fatal(err)
			}
			if !slices.ContainsFunc(facts, func(f hal.Fact) bool { return strings.Contains(f.Value, "loses GSO packets") }) {
				t.Errorf("nothing is said about GSO packets: %+v", facts)
			}
		})
	}
}

// TestCompleteChecksumToCard: on an interface where the kernel is not known to complete
// checksums, the device offers no checksum offload.
func TestCompleteChecksumToCard(t *testing.T) {
	c := sharedCable(t)
	c.near.Run("ip", "link", "add", "m0", "link", "veth0", "type", "macvlan", "mode", "bridge")
	c.near.Run("ip", "link", "set", "m0", "up")
	var dev hal.Device
	if err := c.near.Do(func() (err error) { dev, err = hal.Open("afxdp:m0?mode=generic&gso=off"); return err }); err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	if o := dev.Info().TxOffloads; o != 0 {
		t.Errorf("offloads %v are announced", o)
	}
}

// TestFixedOffloads: a virtio-net card refuses XDP programs if its offloads cannot be turned
// off.
func TestFixedOffloads(t *testing.T) {
	features := func(bits ...int) string {
		b := bytes.Repeat([]byte{'0'}, 64)
		for _, bit := range bits {
			b[bit] = '1'
		}
		return string(b) + "\n"
	}
	for _, c := range []struct {
		features string
		want     bool
	}{
		{features(0, 1, 5, 7, 8, 10), true},
		{features(0, 1, 2, 5, 7, 8, 10), false},
		{features(0, 5), false},
		{features(54), true},
		{"", false},
	} {
		if got := fixedOffloads(c.features); got != c.want {
			t.Errorf("features %q: %v, want %v", c.features, got, c.want)
		}
	}
}

// TestVLANTags: frames of VLANs whose tag the filter cannot read are reported, with the command
// that helps.
func TestVLANTags(t *testing.T) {
	c := sharedCable(t)
	value := func() string {
		facts, err := c.inspect(t, "veth0")
		if err != nil {
			t.Fatal(err)
		}
		return facts[slices.IndexFunc(facts, func(f hal.Fact) bool { return f.Name == "VLANs" })].Value
	}
	if got := value(); !strings.Contains(got, "ethtool -K PEER txvlan off (PEER is interface ") {
		t.Errorf("VLANs: %s", got)
	}
	c.far.Run("ip", "link", "set", "eth0", "netns", c.near.Name())
	if got := value(); !strings.Contains(got, "ethtool -K eth0 txvlan off") {
		t.Errorf("VLANs, with the other end beside it: %s", got)
	}
	for state, want := range map[string]bool{"on": true, "off": false} {
		c.near.Run("ethtool", "-K", "veth0", "rxvlan", state)
		err := c.near.Do(func() error {
			i, err := findInterface("veth0")
			if err == nil {
				i.nl.Close()
				if i.stripsTags != want {
					t.Errorf("rxvlan %s: the interface takes tags out: %v", state, i.stripsTags)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
