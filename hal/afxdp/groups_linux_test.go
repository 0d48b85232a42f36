package afxdp

import (
	"maps"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A joined group bypasses the kernel only while nobody else on the interface receives it. We receive it on
// both paths.
func TestGroupsOfOtherMembers(t *testing.T) {
	t.Parallel()
	type member func(*testing.T, cable, netip.Addr) (leave func())
	socket := func(t *testing.T, c cable, a netip.Addr) (leave func()) {
		var conn *net.UDPConn
		err := c.near.Do(func() error {
			i, err := net.InterfaceByName("veth0")
			if err == nil {
				conn, err = net.ListenMulticastUDP("udp", i, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, 9)))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return func() { conn.Close() }
	}
	linkLayer := func(_ *testing.T, c cable, a netip.Addr) (leave func()) { // as a macvlan does
		c.near.Run("ip", "maddress", "add", group(a.String()).String(), "dev", "veth0")
		return func() { c.near.Run("ip", "maddress", "del", group(a.String()).String(), "dev", "veth0") }
	}
	router := func(_ *testing.T, c cable, _ netip.Addr) (leave func()) {
		c.near.Run("ip", "link", "set", "veth0", "allmulticast", "on")
		return func() { c.near.Run("ip", "link", "set", "veth0", "allmulticast", "off") }
	}
	for _, test := range []struct {
		name, filter, group string
		join                member
	}{
		{"IPv4", "local", "239.0.0.1", socket}, // it has the MAC address of 224.0.0.1
		{"IPv6", "local", "ff05::77", socket},
		{"own MAC address", "mac:02:00:00:00:00:02", "239.1.2.3", socket},
		{"link layer", "local", "239.1.2.3", linkLayer},
		{"all groups", "local", "239.1.2.3", router},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c, a := sharedCable(t, "10.0.0.1/24", "fd00::1/64"), netip.MustParseAddr(test.group)
			frame := ether(group(test.group), iphdr.EtherIPv6, ip6("ff05::77", iphdr.UDP, ports(9)...)...)
			if a.Is4() {
				frame = ether(group(test.group), iphdr.EtherIPv4, ip4(test.group, iphdr.UDP, ports(9)...)...)
			}
			leave := test.join(t, c, a)
			dev := c.open(t, "?filter="+test.filter)
			for _, groups := range [][]netip.Addr{nil, {a}} {
				if err := hal.SetLocal(dev, hal.Local{Addrs: mine.Addrs, Groups: groups}); err != nil {
					t.Fatal(err)
				}
			}
			in, far, kernel := receive(t, dev), c.far.PacketSocket(t, "eth0"), c.near.PacketSocket(t, "veth0")
			tag := 0
			reachesKernel := func() bool {
				tag += 2
				marker := ether(kernelMAC, iphdr.EtherIPv4, ip4("10.0.0.1", iphdr.UDP, ports(9)...)...)
				for _, f := range [][]byte{tagged(frame, tag), tagged(marker, tag+1)} {
					if err := far.Send(f); err != nil {
						t.Fatal(err)
					}
				}
				in.await(t, "the group's frame", func(f []byte) bool { n, ok := tagOf(f); return ok && n == tag })
				return kernelFrames(t, kernel, map[verdict]int{forKernel: tag + 1})[tag]
			}
			await := func(when string, want bool) {
				for end := time.Now().Add(testenv.Patience); reachesKernel() != want; {
					if time.Now().After(end) {
						t.Fatalf("%s the kernel receives the group: %v", when, !want)
					}
				}
				if warning := dev.Info().Warning; strings.Contains(warning, "slow path") != want {
					t.Errorf("%s the warning is %q", when, warning)
				}
			}
			if !reachesKernel() {
				t.Fatal("the earlier member has lost the group")
			}
			leave()
			await("after the other member has left,", false)
			defer test.join(t, c, a)()
			await("after another member has joined,", true)
		})
	}
}

// A series of joins leaves the tables that a single SetLocal makes.
func TestJoinsMatchSetLocal(t *testing.T) {
	t.Parallel()
	dev := sharedCable(t, "10.0.0.1/24").open(t, "")
	l := hal.Local{Addrs: mine.Addrs}
	for i := range 100 {
		l.Groups = append(l.Groups, netip.AddrFrom4([4]byte{byte(238 + i%2), 1, 2, byte(i / 2)}))
		if err := hal.SetLocal(dev, l); err != nil {
			t.Fatal(err)
		}
	}
	p := dev.(*device).program
	p.mu.Lock()
	defer p.mu.Unlock()
	want := p.filter.tables(l, otherMembers{})
	got := map[hostKey]verdict{}
	var key hostKey
	var v uint32
	for entries := p.maps.hosts.Iterate(); entries.Next(&key, &v); {
		got[key] = verdict(v)
	}
	if !maps.Equal(got, want.hosts) || !maps.Equal(p.current.hosts, want.hosts) || !maps.Equal(p.packetSocket.memberships, want.macs) {
		t.Errorf("the kernel has %d entries and %d memberships, want %d and %d", len(got), len(p.packetSocket.memberships), len(want.hosts), len(want.macs))
	}
}

// Without /proc the device cannot know who else receives a group, so it leaves every group to the kernel too.
func TestGroupsWithoutProc(t *testing.T) {
	p := &program{filter: filter{kind: byAddress}, packetSocket: new(packetSocket)}
	p.readOthers(mine, 0)
	p.current = p.filter.tables(mine, p.members.others)
	datagram := ether(group("239.1.2.3"), iphdr.EtherIPv4, ip4("239.1.2.3", iphdr.UDP, ports(9)...)...)
	if got := p.current.classify(datagram); got != forBoth {
		t.Errorf("verdict %d, want %d", got, forBoth)
	}
	if warning := p.warning(); !strings.Contains(warning, "239.1.2.3") || !strings.Contains(warning, "mount /proc") {
		t.Errorf("the warning is %q, want the first group and the remedy", warning)
	}
}
