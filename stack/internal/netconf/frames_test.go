package netconf

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/dhcp"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// pair returns interfaces at both ends of a wire. They have bridges and no stack.
func pair(t *testing.T, c loopback.Config) (a, b *iface) {
	t.Helper()
	da, db, err := loopback.Pair(c)
	must(t, err)
	t.Cleanup(func() { da.Close(); db.Close() })
	a, b = new(iface), new(iface)
	a.bridge, err = bridge.New(da, bridge.Options{})
	must(t, err)
	b.bridge, err = bridge.New(db, bridge.Options{})
	must(t, err)
	b.bridge.Attach(discardStack{})
	return a, b
}

// discardStack takes the place of a stack, and drops all packets.
type discardStack struct{}

func (discardStack) DeliverNetworkPacket(tcpip.NetworkProtocolNumber, *stack.PacketBuffer) {}
func (discardStack) DeliverLinkPacket(tcpip.NetworkProtocolNumber, *stack.PacketBuffer)    {}

func flush(t *testing.T, i *iface) {
	t.Helper()
	if waiting, err := i.bridge.Flush(); waiting || err != nil {
		t.Fatalf("Flush: %v, %v", waiting, err)
	}
}

func mac(i *iface) hal.MAC { return hal.MAC([]byte(i.bridge.LinkAddress())) }

// A datagram is what a test sends or has received. mac is that of the other end.
type datagram struct {
	mac      hal.MAC
	from, to netip.AddrPort
	payload  []byte
}

func (i *iface) sendDatagram(d datagram) {
	i.send(d.mac, header.IPv4ProtocolNumber, udpPacket(d.from, d.to, d.payload))
}

// onDatagram calls f with each datagram for the DHCP client's port that an interface receives.
func onDatagram(i *iface, f func(datagram)) {
	i.bridge.SetControl(func(h *offload.Headers, chain []hal.Frame) bool {
		payload, ok := udpPayload(h, chain, dhcp.ClientPort)
		if ok {
			f(datagram{hal.MAC(chain[0].Data[6:]), netip.AddrPortFrom(h.Src, h.SrcPort), netip.AddrPortFrom(h.Dst, h.DstPort), payload})
		}
		return ok
	})
}

// Datagrams can be sent without an address and received by their port, with payloads of any length,
// in single frames and in chains.
func TestDatagramsBypassTheStack(t *testing.T) {
	for _, c := range []loopback.Config{{}, {Chunk: 256}} {
		a, b := pair(t, c)
		var got []datagram
		onDatagram(b, func(d datagram) { got = append(got, d) })
		from, to := netip.MustParseAddrPort("0.0.0.0:67"), netip.MustParseAddrPort("255.255.255.255:68")
		for n := range 600 {
			payload := bytes.Repeat([]byte{byte(n), 0xff}, 300)[:n]
			got = nil
			for _, station := range []hal.MAC{hal.Broadcast, mac(b), {2, 9, 9, 9, 9, 9}} {
				a.sendDatagram(datagram{mac: station, from: from, to: to, payload: payload})
			}
			a.sendDatagram(datagram{mac: mac(b), from: from, to: netip.MustParseAddrPort("10.0.0.1:69"), payload: payload})
			flush(t, a)
			if _, err := b.bridge.Receive(64, false); err != nil {
				t.Fatal(err)
			}
			if len(got) != 2 { // not those for another host and for another port
				t.Fatalf("%d bytes: %d datagrams were taken; drops %v", n, len(got), b.bridge.Drops())
			}
			for _, d := range got {
				if d.mac != mac(a) || d.from != from || d.to != to || !bytes.Equal(d.payload, payload) {
					t.Fatalf("%d bytes arrived as %+v", n, d)
				}
			}
		}
		if d := b.bridge.Drops(); d["rx-bad-checksum"]+d["rx-malformed"] != 0 {
			t.Errorf("drops: %v", d)
		}
		got = nil
		b.bridge.SetControl(nil)
		a.sendDatagram(datagram{mac: mac(b), from: from, to: to})
		flush(t, a)
		b.bridge.Receive(64, false)
		if len(got) != 0 {
			t.Error("a datagram was taken after the end")
		}
	}
}

// Packets that are damaged, fragments or not UDP do not reach the handler.
func TestHandlerGetsIntactDatagramsOnly(t *testing.T) {
	for name, c := range map[string]struct {
		change func(p []byte)
		taken  int
	}{
		"as it is":                 {func([]byte) {}, 1},
		"no checksum":              {func(p []byte) { p[40], p[41] = 0, 0 }, 1},
		"damaged":                  {func(p []byte) { p[len(p)-1] ^= 1 }, 0},
		"a fragment":               {func(p []byte) { p[20] = 0x20; fixIP(p) }, 0},
		"TCP":                      {func(p []byte) { p[23] = 6; fixIP(p) }, 0},
		"a header without payload": {func(p []byte) { p[38], p[39] = 0, 8; p[40], p[41] = 0, 0 }, 1},
		"longer than its packet":   {func(p []byte) { p[39]++; p[40], p[41] = 0, 0 }, 0},
	} {
		a, b := pair(t, loopback.Config{NoGSO: true})
		taken := 0
		onDatagram(b, func(d datagram) { taken++ })
		packet := udpPacket(netip.MustParseAddrPort("10.0.0.1:67"), netip.MustParseAddrPort("10.0.0.2:68"), []byte("payload"))
		to, from := mac(b), mac(a)
		frame := slices.Concat(to[:], from[:], []byte{8, 0}, packet)
		c.change(frame)
		a.bridge.WriteFrame(frame)
		flush(t, a)
		if _, err := b.bridge.Receive(64, false); err != nil {
			t.Fatal(err)
		}
		if taken != c.taken {
			t.Errorf("%s: taken %d times", name, taken)
		}
	}
}

// fixIP sets the checksum of an IPv4 header.
func fixIP(p []byte) {
	p[24], p[25] = 0, 0
	var s offload.Sum
	s.Add(p[14:34])
	binary.BigEndian.PutUint16(p[24:], ^s.Fold())
}

func TestAnnounce(t *testing.T) {
	a, b := pair(t, loopback.Config{})
	a.sendAnnouncement(netip.MustParseAddr("10.0.0.7"))
	flush(t, a)
	fs := make([]hal.Frame, 1)
	rx, _, _ := b.bridge.Device().Queue(0)
	if n, err := rx.Rx(fs); n != 1 || err != nil {
		t.Fatalf("%d frames, %v", n, err)
	}
	us := mac(a)
	want := append(append(bytes.Repeat([]byte{0xff}, 6), us[:]...), 8, 6, 0, 1, 8, 0, 6, 4, 0, 1)
	want = append(append(append(want, us[:]...), 10, 0, 0, 7), 0, 0, 0, 0, 0, 0, 10, 0, 0, 7)
	if !bytes.Equal(fs[0].Data, want) {
		t.Errorf("announced:\n% x, want\n% x", fs[0].Data, want)
	}
	rx.Release(fs)
}
