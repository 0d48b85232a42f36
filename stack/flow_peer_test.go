package stack

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// The flags of a segment.
const (
	fin = 1 << iota
	syn
	rst
	psh
	ack
)

// A testPeer is the far end of a connection of a world's host.
type testPeer struct {
	*world
	listener           api.Socket
	s                  *socket
	frames             *randomFrames // generates the peer's frames
	hostAddr, peerAddr netip.AddrPort
	mac                hal.MAC

	seq, ack   uint32 // of the peer's next segment
	window     uint16 // that the peer announces, in units of 128 bytes
	acks       bool   // the peer acknowledges all data at once
	timestamps bool   // the peer sends them, and offers SACK

	first    uint32 // the sequence number of the host's first byte
	una, end uint32 // the sequence numbers that the host has acknowledged, and where its window ends
	scale    uint8  // of that window
	written  uint32 // by write
	segments []hostSegment
	asked    int // how often the host has asked for the peer's link address
}

// A hostSegment is one that the host has sent.
type hostSegment struct {
	seq, end uint32 // of its payload, relative to the first byte
	flags    byte
	ttl      byte
	to       hal.MAC
	header.TCPOptions
}

// onBothTCPs runs a conversation on a connection of each TCP.
func onBothTCPs(t *testing.T, cfg Config, family string, converse func(t *testing.T, c *testPeer)) {
	t.Helper()
	forEachTCP(t, func(t *testing.T, with Config) {
		cfg.TCP = with.TCP
		converse(t, newTestPeer(t, cfg, family))
	})
}

// inBothFamilies is onBothTCPs over IPv4 and IPv6.
func inBothFamilies(t *testing.T, converse func(t *testing.T, c *testPeer)) {
	for _, family := range families {
		t.Run(family, func(t *testing.T) { onBothTCPs(t, Config{}, family, converse) })
	}
}

var families = []string{"IPv4", "IPv6"}

// newTestPeer returns the peer of a connection that the host has accepted.
func newTestPeer(t *testing.T, cfg Config, family string) *testPeer {
	t.Helper()
	c := newWorld(t, 1).newPeer(cfg, family)
	c.listen()
	c.connect()
	return c
}

// newPeer opens the world's host, and returns a peer without a connection.
func (w *world) newPeer(cfg Config, family string) *testPeer {
	w.t.Helper()
	c := &testPeer{world: w, mac: hal.MAC{2, 0, 0, 0, 0, 0x77}, seq: 1000, window: 1 << 15, acks: true}
	c.hostAddr, c.peerAddr = netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("10.0.0.2:9000")
	if family == "IPv6" {
		c.hostAddr, c.peerAddr = netip.MustParseAddrPort("[fd00::1]:80"), netip.MustParseAddrPort("[fd00::2]:9000")
	}
	cfg.NoAddressCheck = true
	c.dev = &stuck{Device: c.dev}
	c.open(cfg, Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}})
	c.frames = newFrames(1, c.world.mac())
	c.frames.noFaults = true
	c.stations = append(c.stations, c.receive)
	return c
}

// socket returns a stream of the host with some options.
func (c *testPeer) socket(options ...api.Option) *socket {
	c.t.Helper()
	s := c.do(api.Request{Kind: api.KindSocket, Network: api.TCP}).NewSock
	for _, o := range options {
		c.do(api.Request{Kind: api.KindOption, Sock: s, Opt: o})
	}
	return s.(*socket)
}

// listen makes the host listen, with a backlog of 1.
func (c *testPeer) listen(options ...api.Option) {
	c.t.Helper()
	c.listener = c.socket(options...)
	c.do(api.Request{Kind: api.KindBind, Sock: c.listener, Addr: netip.AddrPortFrom(netip.IPv6Unspecified(), 80)})
	c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: 1})
}

// connect opens a connection from the peer, which the host accepts.
func (c *testPeer) connect() {
	c.t.Helper()
	c.say(syn, "")
	c.say(ack, "")
	c.accept()
}

func (c *testPeer) accept() {
	c.t.Helper()
	c.s = c.do(api.Request{Kind: api.KindAccept, Sock: c.listener}).NewSock.(*socket)
}

// dial makes the host send a SYN to the peer, and returns its connect.
func (c *testPeer) dial(options ...api.Option) flight {
	c.s = c.socket(options...)
	defer c.settle()
	return submit(c.h, api.Request{Kind: api.KindConnect, Sock: c.s, Addr: c.peerAddr})
}

// answer opens a connection from the host, which the peer accepts.
func (c *testPeer) answer(options ...api.Option) {
	c.t.Helper()
	f := c.dial(options...)
	c.say(syn|ack, "")
	if r := c.result(f); r.Err != nil {
		c.t.Fatal(r.Err)
	}
}

// do executes an op that has to succeed at once.
func (c *testPeer) do(r api.Request) api.Result {
	c.t.Helper()
	res := c.result(submit(c.h, r))
	if res.Err != nil {
		c.t.Fatalf("%v: %v", r.Kind, res.Err)
	}
	return res
}

// result returns the result of an op, which has to be complete.
func (c *testPeer) result(f flight) api.Result {
	c.t.Helper()
	if c.settle(); len(f.done) == 0 {
		c.t.Fatalf("an op has to wait: %+v", c.h.Stats().Conns)
	}
	return <-f.done
}

func (c *testPeer) write(n int) {
	c.t.Helper()
	c.written += uint32(n)
	c.do(api.Request{Kind: api.KindWrite, Sock: c.s, Bufs: [][]byte{make([]byte, n)}})
}

func (c *testPeer) read(n int) flight {
	defer c.settle()
	return submit(c.h, api.Request{Kind: api.KindRead, Sock: c.s, Bufs: [][]byte{make([]byte, n)}})
}

// mustRead checks that a read returns these bytes at once. "" is the end of the stream.
func (c *testPeer) mustRead(want string) {
	c.t.Helper()
	b := make([]byte, len(want)+1)
	if r := c.do(api.Request{Kind: api.KindRead, Sock: c.s, Bufs: [][]byte{b}}); string(b[:r.N]) != want || r.EOF != (want == "") {
		c.t.Errorf("read %q, EOF %v; want %q", b[:r.N], r.EOF, want)
	}
}

func (c *testPeer) option(o api.Option) {
	c.t.Helper()
	c.do(api.Request{Kind: api.KindOption, Sock: c.s, Opt: o})
}

// segment returns the peer's next segment, without an IP header.
func (c *testPeer) segment(flags byte, payload []byte) []byte {
	b := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, c.peerAddr.Port()), c.hostAddr.Port())
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, c.seq), c.ack)
	b = append(b, 0, flags, byte(c.window>>8), byte(c.window), 0, 0, 0, 0)
	if flags&syn != 0 {
		b = append(b, 2, 4, 0x05, 0xb4, 1, 3, 3, 7) // MSS 1460, window scale 7
	}
	if c.timestamps {
		b = append(b, 1, 1, 8, 10)
		if flags&syn != 0 {
			copy(b[len(b)-4:], []byte{4, 2})
		}
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, c.timestamp()), c.last().TSVal)
	}
	b[12] = byte(len(b) / 4 << 4)
	b = append(b, payload...)
	if c.seq += uint32(len(payload)); flags&(syn|fin) != 0 {
		c.seq++
	}
	putSum(b, len(b), 16, 6, c.peerAddr.Addr(), c.hostAddr.Addr())
	return b
}

func (c *testPeer) timestamp() uint32 { return uint32(c.now.UnixMilli()) }

func (c *testPeer) sendSegment(flags byte, payload []byte) {
	c.send(c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), 6, c.segment(flags, payload), 0, false, 0))
}

// say sends a segment, and lets the host process it.
func (c *testPeer) say(flags byte, payload string) {
	c.sendSegment(flags, []byte(payload))
	c.settle()
}

// awaitDelayedACK lets a delayed ACK arrive, if the host has not acknowledged all bytes. In the
// latest versions, gVisor's TCP delays even the ACK of a segment with PSH.
func (c *testPeer) awaitDelayedACK() {
	if c.una != c.seq {
		c.pass(40 * time.Millisecond)
	}
}

// receive processes a frame of the host.
func (c *testPeer) receive(f []byte) {
	h, err := offload.Parse(f)
	if to := hal.MAC(f[:6]); err != nil || to != c.mac && !to.IsMulticast() {
		return
	}
	if h.EtherType == 0x0806 && f[21] == 1 && string(f[28:32]) != string(f[38:42]) || h.ICMPType == 135 {
		c.asked++
		c.announce(true)
	}
	if h.Proto != 6 || h.Dst != c.peerAddr.Addr() || h.DstPort != c.peerAddr.Port() {
		return
	}
	tcp, size := header.TCP(f[h.L4:h.Total]), uint32(h.Total-h.Payload)
	c.una = tcp.AckNumber()
	c.end = c.una + uint32(tcp.WindowSize())<<c.scale
	if h.TCPFlags&syn != 0 {
		c.first, c.ack, c.end = tcp.SequenceNumber()+1, tcp.SequenceNumber()+1, c.una+uint32(tcp.WindowSize())
		c.scale = uint8(max(header.ParseSynOptions(tcp.Options(), true).WS, 0))
		c.hostAddr = netip.AddrPortFrom(h.Src, h.SrcPort)
	}
	s := hostSegment{seq: tcp.SequenceNumber() - c.first, flags: h.TCPFlags, ttl: f[h.L3+8], to: hal.MAC(f[:6]), TCPOptions: tcp.ParsedOptions()}
	if s.end = s.seq + size; h.Version == 6 {
		s.ttl = f[h.L3+7]
	}
	if c.segments = append(c.segments, s); size > 0 && c.acks && s.seq <= c.ack-c.first {
		c.acknowledge(max(s.end, c.ack-c.first))
	}
}

// last returns the last segment of the host.
func (c *testPeer) last() (s hostSegment) {
	if n := len(c.segments); n > 0 {
		s = c.segments[n-1]
	}
	return s
}

// sent returns how many bytes of its stream the host has sent.
func (c *testPeer) sent() (n uint32) {
	for _, s := range c.segments {
		if s.end > s.seq {
			n = max(n, s.end)
		}
	}
	return n
}

// acknowledge acknowledges the first n bytes of the host.
func (c *testPeer) acknowledge(n uint32) {
	c.ack = c.first + n
	c.sendSegment(ack, nil)
}

// delivers checks that the host sends its first n bytes within a second.
func (c *testPeer) delivers(n uint32) {
	c.t.Helper()
	c.until("the peer has all bytes", time.Second, func() bool { return c.ack-c.first == n })
}

// announce sends the link address of the peer, as an answer or unasked.
func (c *testPeer) announce(asked bool) {
	host := c.world.mac()
	if c.peerAddr.Addr().Is4() {
		if !asked { // RFC 5227, section 3: an announcement is a request for one's own address
			c.send(ether(hal.Broadcast, c.mac, 0x0806, arpPacket(1, c.mac, c.peerAddr.Addr(), hal.MAC{}, c.peerAddr.Addr())))
			return
		}
		c.send(ether(host, c.mac, 0x0806, arpPacket(2, c.mac, c.peerAddr.Addr(), host, c.hostAddr.Addr())))
		return
	}
	body := []byte{136, 0, 0, 0, 0x20, 0, 0, 0} // override flag
	if asked {
		body[4] |= 0x40
	}
	target := c.peerAddr.Addr().As16()
	body = append(append(append(body, target[:]...), 2, 1), c.mac[:]...)
	c.send(ether(host, c.mac, 0x86dd, icmp6(c.peerAddr.Addr(), c.hostAddr.Addr(), body)))
}
