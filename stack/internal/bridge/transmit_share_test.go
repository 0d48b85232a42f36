package bridge

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A narrowQueue lends and takes only as many frames as the test allows, and records them.
type narrowQueue struct {
	room    int // how many more frames it lends
	refuses int // how many frames at the end of each Tx it leaves
	lent    int

	taken, sent               [][]byte // before and after the doorbell
	allocErr, txErr, flushErr error
}

func (q *narrowQueue) Alloc(frames []hal.Frame, size int) (int, error) {
	if q.room == 0 || q.allocErr != nil {
		return 0, q.allocErr
	}
	q.room--
	q.lent++
	frames[0].Lend(make([]byte, size), 0, size, 0)
	return 1, nil
}

func (q *narrowQueue) Pack(frames []hal.Frame, p hal.Parcel) (int, error) {
	n, err := q.Alloc(frames, p.Len())
	if n > 0 {
		copy(frames[0].Data, slices.Concat(p.Pieces(nil)...))
		p.Release()
	}
	return n, err
}

func (q *narrowQueue) Tx(frames []hal.Frame) (int, error) {
	n := max(len(frames)-q.refuses, 0)
	for _, f := range frames[:n] {
		q.taken = append(q.taken, f.Data)
	}
	q.lent -= n
	return n, q.txErr
}

func (q *narrowQueue) Flush() error {
	q.sent, q.taken = append(q.sent, q.taken...), nil
	return q.flushErr
}

func (q *narrowQueue) Release(frames []hal.Frame) { q.lent -= len(frames) }

// A fullBridge is a serial bridge whose device has no room at first.
type fullBridge struct {
	*Bridge
	queue *narrowQueue
	now   time.Duration
}

// newIdleBridge returns a fullBridge to which nothing was written.
func newIdleBridge(t *testing.T) *fullBridge {
	f := &fullBridge{queue: new(narrowQueue)}
	f.Bridge = newBridge(t, Options{Serial: true, Now: func() int64 { return int64(f.now) }})
	f.transmitter.queue, f.packer = f.queue, f.queue
	t.Cleanup(f.Discard)
	return f
}

// newFullBridge returns a fullBridge in which a packet waits, and whose shares have used up their credit.
func newFullBridge(t *testing.T) *fullBridge {
	f := newIdleBridge(t)
	f.WriteFrame(tcpFrame(0, push, 1, 1))
	for i := range f.shares {
		f.shares[i].credit = -100
	}
	return f
}

// send lets the device take n frames, and returns them.
func (f *fullBridge) send(n int) [][]byte {
	f.queue.room, f.queue.sent = n, nil
	f.Flush()
	return f.queue.sent
}

// tcpFrame returns a segment to the peer with that number.
func tcpFrame(peer uint32, flags header.TCPFlags, seq, size int) []byte {
	pkt := segment{port: 1, flags: flags, size: size}.packet(seq)
	defer pkt.DecRef()
	frame := slices.Concat(pieces(nil, pkt)...)
	binary.BigEndian.PutUint32(frame[hal.EthernetHeaderLen+16:], peer)
	return frame
}

func synAck(peer uint32) []byte { return tcpFrame(peer, header.TCPFlagSyn|ack, 1, 0) }

func arpFrame(op header.ARPOp) []byte {
	frame := make([]byte, hal.EthernetHeaderLen+header.ARPSize)
	binary.BigEndian.PutUint16(frame[12:], uint16(header.ARPProtocolNumber))
	arp := header.ARP(frame[hal.EthernetHeaderLen:])
	arp.SetIPv4OverEthernet()
	arp.SetOp(op)
	return frame
}

func icmpFrame(version int, kind uint8) []byte {
	if version == 4 {
		frame := tcpFrame(1, 0, 0, 0)
		frame[hal.EthernetHeaderLen+9] = uint8(header.ICMPv4ProtocolNumber)
		frame[hal.EthernetHeaderLen+header.IPv4MinimumSize] = kind
		return frame
	}
	frame := make([]byte, hal.EthernetHeaderLen+header.IPv6MinimumSize+32)
	binary.BigEndian.PutUint16(frame[12:], uint16(header.IPv6ProtocolNumber))
	header.IPv6(frame[hal.EthernetHeaderLen:]).Encode(&header.IPv6Fields{PayloadLength: 32, TransportProtocol: header.ICMPv6ProtocolNumber})
	frame[hal.EthernetHeaderLen+header.IPv6MinimumSize] = kind
	return frame
}

func count(frames [][]byte, frame []byte) (n int) {
	for _, f := range frames {
		if slices.Equal(f, frame) {
			n++
		}
	}
	return n
}

func TestOnlyProvokedPacketsWaitInAShare(t *testing.T) {
	const backlog = -1
	for _, c := range []struct {
		name  string
		frame []byte
		want  int
	}{
		{"data", tcpFrame(1, push, 1, 10), backlog},
		{"SYN", tcpFrame(1, header.TCPFlagSyn, 1, 0), backlog},
		{"FIN", tcpFrame(1, header.TCPFlagFin|ack, 1, 0), backlog},
		{"abort", tcpFrame(1, header.TCPFlagRst|ack, 1, 0), backlog},
		{"ARP request", arpFrame(header.ARPRequest), backlog},
		{"ping", icmpFrame(4, uint8(header.ICMPv4Echo)), backlog},
		{"IPv6 ping", icmpFrame(6, uint8(header.ICMPv6EchoRequest)), backlog},
		{"neighbor solicitation", icmpFrame(6, uint8(header.ICMPv6NeighborSolicit)), backlog},
		{"fragment of TCP", fragment{to: netip.IPv4Unspecified(), from: netip.IPv4Unspecified(), proto: iphdr.TCP}.frame(nil), backlog},
		{"truncated packet", synAck(1)[:ipv4HeadersLen], backlog},
		{"truncated ARP reply", arpFrame(header.ARPReply)[:hal.EthernetHeaderLen+4], backlog},
		{"truncated IPv4 header", synAck(1)[:ipv4HeadersLen-1], backlog},
		{"truncated IPv6 header", icmpFrame(6, uint8(header.ICMPv6EchoReply))[:ipv6HeadersLen-1], backlog},
		{"pure ACK", tcpFrame(1, ack, 1, 0), shareUnpaced},
		{"SYN-ACK", synAck(1), shareReplies},
		{"reset of a SYN", tcpFrame(1, header.TCPFlagRst|ack, 0, 0), shareReplies},
		{"reset of an ACK", tcpFrame(1, header.TCPFlagRst, 1, 0), shareReplies},
		{"ARP reply", arpFrame(header.ARPReply), shareReplies},
		{"echo reply", icmpFrame(4, uint8(header.ICMPv4EchoReply)), shareReplies},
		{"ICMP error", icmpFrame(4, uint8(header.ICMPv4DstUnreachable)), shareReplies},
		{"IPv6 echo reply", icmpFrame(6, uint8(header.ICMPv6EchoReply)), shareReplies},
		{"ICMPv6 error", icmpFrame(6, uint8(header.ICMPv6DstUnreachable)), shareReplies},
		{"neighbor advertisement", icmpFrame(6, uint8(header.ICMPv6NeighborAdvert)), shareReplies},
	} {
		f := newFullBridge(t)
		f.WriteFrame(c.frame)
		if got := slices.IndexFunc(f.transmitter.shares[:], func(s share) bool { return s.packets > 0 }); got != c.want {
			t.Errorf("%s: the packet waits in share %d, want %d", c.name, got, c.want)
		}
	}
}

func TestFloodGetsASmallShareOfAFullDevice(t *testing.T) {
	f := newFullBridge(t)
	data, reply := tcpFrame(1, push, 1, 1000), synAck(2)
	for range 500 { // the time before the flood earns it next to nothing
		f.WriteFrame(data)
		f.send(1)
	}
	var sent [][]byte
	for range 500 {
		for range 20 {
			f.WriteFrame(reply)
		}
		f.WriteFrame(data)
		sent = append(sent, f.send(2)...)
	}
	own, replies := count(sent, data)*len(data), count(sent, reply)*len(reply)
	if replies < own/10 || replies > own/6 {
		t.Errorf("%d bytes of replies were sent beside %d of the host's own, want an eighth", replies, own)
	}
	if memory := f.transmitter.shares[shareReplies].memory(); memory > 1<<20 || f.Drops()[DropReplies] == 0 {
		t.Errorf("the replies use %d bytes, and the drops are %v", memory, f.Drops())
	}
}

// Whether the host's own packets find room or not, they cannot keep a reply from being sent.
func TestEverySenderEarnsCreditForReplies(t *testing.T) {
	for _, s := range senders[:4] { // those of the host itself
		for _, room := range []int{0, 1} {
			l := &ledger{fullBridge: newFullBridge(t), t: t}
			l.WriteFrame(synAck(2))
			for range 100 {
				l.queue.room = 2
				l.FlushOwn()
				l.queue.room = room
				l.write(s)
			}
			l.queue.room = 0
			l.write(s)
			if l.HasShared() {
				t.Errorf("with %d free frames, a reply still waits behind the packets of %s", room, s.name)
			}
		}
	}
}

// A router whose device is full of forwarded packets still answers, and a flood of replies does not stop it.
func TestRepliesGetAnEighthBesideForwardedPackets(t *testing.T) {
	f := newFullBridge(t)
	data, reply := tcpFrame(1, push, 1, 1000), synAck(2)
	for range 500 {
		f.RelayFrame(data)
		f.WriteFrame(reply)
	}
	sent := f.send(300)
	if others, replies := count(sent, data)*len(data), count(sent, reply)*len(reply); replies < others/10 || replies > others/6 {
		t.Errorf("%d bytes of replies were sent beside %d of other packets, want an eighth", replies, others)
	}
}

func TestRepliesToOthersPassAFlood(t *testing.T) {
	pong := func(to string) []byte {
		return ipFrame(netip.IPv6Loopback(), netip.MustParseAddr(to), iphdr.ICMPv6, []byte{byte(header.ICMPv6EchoReply), 7: 0})
	}
	for _, c := range []struct {
		name   string
		flood  func(i uint32) []byte
		honest []byte
	}{
		{"one peer floods", func(uint32) []byte { return synAck(1) }, synAck(2)},
		{"one IPv6 peer floods", func(uint32) []byte { return pong("fd00::2") }, pong("fd00::3")},
		{"forged addresses", synAck, arpFrame(header.ARPReply)},
	} {
		f := newFullBridge(t)
		for i := range uint32(10_000) {
			if i == 5000 {
				f.WriteFrame(c.honest)
			}
			f.WriteFrame(c.flood(i))
		}
		if count(f.send(1+buckets), c.honest) != 1 {
			t.Errorf("%s: the honest peer's reply was not sent in the first round", c.name)
		}
	}
}

func TestSolicitationsOfAScanFillOneBucket(t *testing.T) {
	f := newFullBridge(t)
	for i := range 256 {
		frame := icmpFrame(6, uint8(header.ICMPv6NeighborSolicit))
		frame[hal.EthernetHeaderLen+header.IPv6MinimumSize-1] = byte(i) // the solicited-node group
		f.RelayFrame(frame)
	}
	honest := tcpFrame(2, push, 1, 1)
	f.RelayFrame(honest)
	if count(f.send(3), honest) != 1 {
		t.Error("a segment waits behind the solicitations")
	}
}

func TestRetransmissionLeavesTheBucketOfAFlood(t *testing.T) {
	f := newFullBridge(t)
	bucketOf := func(peer uint32) int {
		pkt := newPacket(buffer.MakeWithData(synAck(peer)))
		defer pkt.DecRef()
		c, _ := f.transmitter.classify(pkt, false)
		return c.bucket
	}
	collisions := 0
	for peer := range uint32(1000) {
		collides := true
		for _, f.now = range []time.Duration{0, time.Second, 3 * time.Second} {
			collides = collides && bucketOf(2+peer) == bucketOf(1)
		}
		if collides {
			collisions++
		}
	}
	if collisions > 1 {
		t.Errorf("%d of 1000 peers share the bucket of a flood three times in a row", collisions)
	}
}

func TestSharedPacketsExpire(t *testing.T) {
	f := newFullBridge(t)
	relayed := tcpFrame(2, push, 1, 10)
	f.WriteFrame(synAck(1))
	f.RelayFrame(relayed)
	f.now = maxQueueDelay + 1
	f.WriteFrame(synAck(3))
	sent, drops := f.send(10), f.Drops()
	if len(sent) != 2 || count(sent, synAck(3)) != 1 || drops[DropReplies] != 1 || drops[DropBacklogFull] != 1 {
		t.Errorf("%d frames were sent, want the host's own and the new reply; drops: %v", len(sent), drops)
	}
}

// The reset of another core follows that core's data, however long the device takes.
func TestClosingHostKeepsRelayedPackets(t *testing.T) {
	f := newFullBridge(t)
	data, reset := tcpFrame(2, push, 1, 10), tcpFrame(2, header.TCPFlagRst|ack, 11, 0)
	f.RelayFrame(data)
	f.LiftLimit()
	f.RelayFrame(reset)
	f.now = time.Minute
	if unsent := f.Unsent(); unsent != 3 {
		t.Errorf("%d packets are unsent, want 3", unsent)
	}
	if sent := f.send(10); len(sent) != 3 || !slices.Equal(sent[2], reset) {
		t.Errorf("the device got %x, want the reset as the third frame", sent)
	}
}

// A program on package gvisorlink may keep sending while the device is stalled. Its dropped packets
// must earn the shares no credit, with which they would fill the backlog beyond every limit.
func TestDroppedPacketsEarnNoCredit(t *testing.T) {
	const limit = 64 << 10
	f := newFullBridge(t)
	f.transmitter.limit = limit
	own, relayed := tcpFrame(1, push, 1, 1000), tcpFrame(2, push, 1, 1000)
	for range 1000 {
		f.WriteFrame(own)
		f.RelayFrame(relayed)
	}
	if backlog := f.Backlog(); backlog > limit+limit/4+burstCredit {
		t.Errorf("%d bytes wait for the device, with a limit of %d", backlog, limit)
	}
	if unsent, dropped := f.Unsent(), int(f.Drops()[DropBacklogFull]); unsent+dropped != 2001 {
		t.Errorf("of 2001 packets, %d wait and %d are counted as dropped", unsent, dropped)
	}
}
