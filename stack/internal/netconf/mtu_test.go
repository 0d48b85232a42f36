package netconf_test

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A downloader is a peer with a connection to port 80 of a world's host. It acknowledges every segment.
type downloader struct {
	*world
	sock      api.Socket
	host, own netip.Addr
	seq, ack  uint32
	longest   int // IP packet of the host since the last download
}

var downloaderMAC = hal.MAC{2, 0, 0, 0, 0, 0x77}

func (w *world) connect(host, own string) *downloader {
	w.t.Helper()
	d := &downloader{world: w, host: netip.MustParseAddr(host), own: netip.MustParseAddr(own), seq: 1}
	w.stations = append(w.stations, d.receive)
	accept := submit(w.h, api.Request{Kind: api.KindAccept, Sock: listen(w.t, w.h, api.TCP, "[::]:80")})
	d.segment(2, 2, 4, 0x20, 0) // SYN, with an MSS of 8192
	w.pass(time.Millisecond)
	if len(accept) > 0 {
		d.sock = (<-accept).NewSock
	}
	if d.sock == nil {
		w.t.Fatal("there is no connection")
	}
	return d
}

func (d *downloader) receive(f []byte) {
	h, err := offload.Parse(f)
	if err != nil || h.SrcPort != 80 || h.Dst != d.own {
		return
	}
	d.ack = max(d.ack, binary.BigEndian.Uint32(f[h.L4+4:])+uint32(h.Total-h.Payload))
	if h.TCPFlags&2 != 0 {
		d.ack++
		d.seq++
	}
	d.longest = max(d.longest, h.Total-hal.EthernetHeaderLen)
	if h.TCPFlags&2 != 0 || h.Total > h.Payload {
		d.segment(0x10)
	}
}

func (d *downloader) segment(flags byte, options ...byte) {
	b := []byte{0x90, 0, 0, 80}
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, d.seq), d.ack)
	b = append(b, byte(0x50+len(options)/4*16), flags, 0xff, 0xff, 0, 0, 0, 0)
	b = append(b, options...)
	protocol := header.TCPProtocolNumber
	from, to := gv.Address(d.own), gv.Address(d.host)
	pseudo := header.PseudoHeaderChecksum(protocol, from, to, uint16(len(b)))
	header.TCP(b).SetChecksum(^stacktest.Sum(pseudo, b))
	var ip []byte
	if d.own.Is4() {
		v4 := make(header.IPv4, header.IPv4MinimumSize)
		v4.Encode(&header.IPv4Fields{TotalLength: uint16(len(v4) + len(b)), TTL: 64, Protocol: uint8(protocol), SrcAddr: from, DstAddr: to})
		v4.SetChecksum(^v4.CalculateChecksum())
		ip = v4
	} else {
		ip = make([]byte, header.IPv6MinimumSize)
		header.IPv6(ip).Encode(&header.IPv6Fields{PayloadLength: uint16(len(b)), HopLimit: 64, TransportProtocol: protocol, SrcAddr: from, DstAddr: to})
	}
	d.send(stacktest.Ether(d.mac(), downloaderMAC, uint16(gv.Protocol(d.own)), append(ip, b...)))
}

// download makes the host send some kilobytes, and returns the length of its longest packet.
func (d *downloader) download() int {
	d.t.Helper()
	d.longest = 0
	write := submit(d.h, api.Request{Kind: api.KindWrite, Sock: d.sock, Bufs: [][]byte{make([]byte, 10000)}})
	want := d.ack + 10000
	d.until("the download ends", time.Minute, func() bool { return d.ack == want })
	if len(write) == 0 || (<-write).Err != nil {
		d.t.Error("the write has not ended")
	}
	return d.longest
}

// When a renewed lease has a smaller MTU, open connections send shorter packets.
func TestLeaseLowersOpenConnections(t *testing.T) { forEachTCP(t, testLeaseLowersOpenConnections) }

func testLeaseLowersOpenConnections(t *testing.T, cfg stack.Config) {
	w := newWorld(t, 1)
	s := stacktest.NewDHCPServer(w.link(), time.Hour)
	w.open(cfg, stack.Interface{DHCP: true})
	w.until("a lease", time.Minute, w.isReady)
	d := w.connect(stacktest.Leased.String(), "10.0.0.1")
	if got := d.download(); got != 1500 {
		t.Errorf("the longest packet has %d bytes, want 1500", got)
	}
	s.Extra = []dhcpv4.Option{dhcpv4.OptGeneric(dhcpv4.OptionInterfaceMTU, []byte{4, 0xb0})}
	w.pass(time.Hour)
	if got := d.download(); got != 1200 {
		t.Errorf("the longest packet has %d bytes after the renewal, want 1200", got)
	}
}

// A host uses the MTU that routers advertise (RFC 4861, section 6.3.4) for IPv6 only. It ignores an MTU that is
// invalid for IPv6 or larger than the interface's.
func TestAdvertisedMTU(t *testing.T) { forEachTCP(t, testAdvertisedMTU) }

func testAdvertisedMTU(t *testing.T, cfg stack.Config) {
	w := newWorld(t, 1)
	option := func(mtu uint32) []byte { return binary.BigEndian.AppendUint32([]byte{5, 1, 0, 0}, mtu) }
	r := stacktest.NewRouter(w.link(), stacktest.PrefixInfo(subnet6, 0xc0, 3600, 3600), option(1400))
	w.open(cfg, stack.Interface{SLAAC: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	w.until("the host is ready", time.Minute, w.isReady)
	l := advertisedOf(w.h)
	d := w.connect(l.Addrs[0].Addr().String(), "fe80::a")
	for _, c := range []struct {
		option []byte
		want   int
	}{{nil, 1400}, {option(1300), 1300}, {option(1279), 1300}, {option(1501), 1300}, {[]byte{5, 0, 0, 0, 0, 0, 5, 0}, 1300}, {option(1280), 1280}} {
		if c.option != nil {
			r.Options = c.option
			r.Advertise()
			w.pass(time.Second)
		}
		if got := d.download(); got != c.want {
			t.Errorf("after %x the longest packet has %d bytes, want %d", c.option, got, c.want)
		}
		if l = advertisedOf(w.h); l.MTU != c.want || w.h.Stats().Interfaces[0].MTU != 1500 {
			t.Errorf("after %x: %+v, %+v", c.option, l, w.h.Stats().Interfaces[0])
		}
	}
}

// When the device's MTU changes, the host applies it, down and up again. Open connections apply a smaller one.
func TestDeviceChangesMTU(t *testing.T) { forEachTCP(t, testDeviceChangesMTU) }

func testDeviceChangesMTU(t *testing.T, cfg stack.Config) {
	for _, addrs := range [][2]string{{"10.0.0.1", "10.0.0.2"}, {"fd00::1", "fd00::2"}} {
		w := newWorld(t, 1)
		dev := &stacktest.Shrinking{Device: w.dev, MTU: 1500}
		w.open(cfg, stack.Interface{
			Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix(addrs[0] + "/24")},
			Neighbors: []stack.Neighbor{{Addr: netip.MustParseAddr(addrs[1]), MAC: downloaderMAC}},
		})
		w.until("the host is ready", time.Minute, w.isReady)
		d := w.connect(addrs[0], addrs[1])
		for _, mtu := range []int{1500, 1400, 1300} {
			dev.MTU = mtu
			w.pass(time.Second)
			if got := d.download(); got != mtu {
				t.Errorf("from %s the longest packet has %d bytes, want %d", addrs[0], got, mtu)
			}
			if got := w.h.Stats().Interfaces[0].MTU; got != mtu {
				t.Errorf("the statistics say %d, want %d", got, mtu)
			}
		}
		dev.MTU = 9000 // longer than the buffers
		w.pass(time.Second)
		if got := w.h.Stats().Interfaces[0].MTU; got != 1500 {
			t.Errorf("the statistics say %d after 9000, want 1500", got)
		}
	}
}
