package bridge

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// The ports of the senders. The packets of each port must stay in order.
const (
	ownPort = iota
	relayedPort
	forwardedPort
	replyPort
	malformedPort
	ports
)

// A sender writes one kind of packet.
type sender struct {
	name    string
	segment segment
	write   func(*Bridge, *stack.PacketBuffer)
}

var senders = []sender{
	{"gVisor", segment{ownPort, push, nil, 10}, (*Bridge).writePacket},
	{"gVisor with GSO", segment{ownPort, push, nil, 3000}, (*Bridge).writePacket},
	{"a flow", segment{ownPort, push, nil, 10}, writeAsFlow},
	{"a flow with GSO", segment{ownPort, push, nil, 3000}, writeAsFlow},
	{"another core", segment{relayedPort, push, nil, 900}, writeRelayed},
	{"a router", segment{forwardedPort, push, nil, 900}, writeForwarded},
	{"a router with a peer's reply", segment{forwardedPort, header.TCPFlagSyn | ack, nil, 0}, writeForwarded},
	{"a listener", segment{replyPort, header.TCPFlagSyn | ack, nil, 0}, (*Bridge).writePacket},
}

var malformedSenders = []sender{
	{"gVisor", segment{malformedPort, push, nil, 10}, (*Bridge).writePacket},
	{"a flow", segment{malformedPort, push, nil, 10}, writeAsFlow},
	{"a router", segment{malformedPort, push, nil, 10}, writeForwarded},
}

func writeRelayed(br *Bridge, pkt *stack.PacketBuffer) {
	br.RelayFrame(slices.Concat(pieces(nil, pkt)...))
}

func writeForwarded(br *Bridge, pkt *stack.PacketBuffer) {
	pkt.NetworkPacketInfo.IsForwardedPacket = true
	br.writePacket(pkt)
}

// writeAsFlow fills a frame if it gets one, and otherwise lends the packet's memory to the bridge.
// While other packets wait, the packet takes the path through the IP layer.
func writeAsFlow(br *Bridge, pkt *stack.PacketBuffer) {
	if pkt.GSOOptions.Type == stack.GSONone {
		if frame := br.frame(pkt.Size()); frame != nil {
			copy(frame, slices.Concat(pieces(nil, pkt)...))
			return
		}
	}
	if path := (Path{bridge: br}); path.IsFree() {
		br.sendPacket(parcel{pkt.IncRef()}, metaOf(pkt.GSOOptions, pkt.HeaderSize(), pkt.Data().Size()))
	} else {
		br.writePacket(pkt)
	}
}

// A ledger compares the packets that were written to a bridge with those that its device has sent.
type ledger struct {
	*fullBridge
	t       *testing.T
	packets []*stack.PacketBuffer
	pending [ports][][]byte // the frames that the device has not sent, oldest first
}

func (l *ledger) write(s sender) {
	pkt := s.segment.packet(len(l.packets))
	if s.segment.port == malformedPort {
		pkt.GSOOptions = stack.GSO{Type: stack.GSOTCPv6, NeedsCsum: true, MSS: 1} // but the packet is IPv4
	}
	l.packets = append(l.packets, pkt)
	l.pending[s.segment.port] = append(l.pending[s.segment.port], slices.Concat(pieces(nil, pkt)...))
	s.write(l.Bridge, pkt)
}

// unsent checks the frames that were sent since the last call. It returns how many packets are
// neither sent nor counted as malformed.
func (l *ledger) unsent() (packets int) {
	l.t.Helper()
	for _, frame := range l.queue.sent {
		pending := &l.pending[header.TCP(frame[ipv4HeadersLen:]).DestinationPort()]
		if len(*pending) == 0 || !slices.Equal(frame, (*pending)[0]) {
			l.t.Fatalf("the frame %.60x is damaged, repeated or out of order", frame)
		}
		*pending = (*pending)[1:]
	}
	l.queue.sent = nil
	for _, pending := range l.pending {
		packets += len(pending)
	}
	return packets - int(l.Drops()["tx-malformed"])
}

// close discards what waits, and checks that the bridge has released each frame and packet once.
func (l *ledger) close() {
	l.t.Helper()
	l.Discard()
	l.Discard()
	if l.queue.lent != 0 || l.Backlog() != 0 || l.Unsent() != 0 {
		l.t.Errorf("a closed bridge holds %d frames, %d bytes and %d packets", l.queue.lent, l.Backlog(), l.Unsent())
	}
	for i, pkt := range l.packets {
		if refs := pkt.ReadRefs(); refs != 1 {
			l.t.Fatalf("packet %d has %d references, want only its sender's", i, refs)
		}
		pkt.DecRef()
	}
}

// step writes packets, changes the room in the device, or flushes. A caller that is told that no
// packet waits goes to sleep, and any other caller waits for the device, so both answers must be right.
func (l *ledger) step(random *rand.Rand) {
	switch random.IntN(10) {
	default:
		s := senders[random.IntN(len(senders))]
		for range []int{1, 1, 1, 12}[random.IntN(4)] { // a burst uses up the credit of a share
			l.write(s)
		}
	case 0:
		l.write(malformedSenders[random.IntN(len(malformedSenders))])
	case 1, 2:
		l.queue.room, l.queue.refuses = random.IntN(30), random.IntN(4)/2*random.IntN(4)
	case 3:
		if waiting, _ := l.Flush(); waiting != (l.unsent() > 0) {
			l.t.Fatalf("Flush returns %v with %d unsent packets", waiting, l.unsent())
		}
	case 4:
		if waiting, _ := l.FlushOwn(); (waiting || l.HasShared()) != (l.unsent() > 0) {
			l.t.Fatalf("FlushOwn returns %v with %d unsent packets", waiting, l.unsent())
		}
	case 5:
		if waiting := l.SendFrames(); (waiting || l.HasShared()) != (l.unsent() > 0) {
			l.t.Fatalf("SendFrames returns %v with %d unsent packets", waiting, l.unsent())
		}
	}
	unsent := l.unsent()
	if l.IsIdle() != (unsent == 0) {
		l.t.Fatalf("IsIdle returns %v with %d unsent packets", l.IsIdle(), unsent)
	}
	own := len(l.pending[ownPort]) + len(l.pending[relayedPort])
	if n := l.Unsent(); n < own || n > unsent {
		l.t.Fatalf("Unsent returns %d with %d unsent packets, of which %d are the host's own", n, unsent, own)
	}
}

// However the room in the device changes, each packet is sent once and in its sender's order. If the
// bridge is closed first, it counts the packets that have no frame, also those that are written later.
func TestEveryPacketIsSentInOrderOrCounted(t *testing.T) {
	for seed := range uint64(testenv.Size(20, 40, 20_000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			l := &ledger{fullBridge: newIdleBridge(t), t: t}
			l.packs = random.IntN(2) == 0
			for range 60 {
				l.step(random)
			}
			if seed%2 == 0 {
				l.queue.room, l.queue.refuses = math.MaxInt, 0
				flush(t, l.Bridge)
				if l.unsent() != 0 || l.Backlog() != 0 {
					t.Errorf("%d packets and %d bytes are left, although the device has room", l.unsent(), l.Backlog())
				}
			}
			inFrames := l.queue.lent
			l.Discard()
			for _, s := range senders {
				l.write(s)
			}
			if got, want := int(l.Drops()["tx-closed"]), l.unsent()-inFrames; got != want {
				t.Errorf("%d packets are counted as dropped by the closed bridge, want %d", got, want)
			}
			l.close()
		})
	}
}

// Whichever call of the device fails, the owner learns of it, and nothing waits for the device any more.
func TestFailureOfTheDeviceIsReported(t *testing.T) {
	for call, failing := range map[string]narrowQueue{
		"Alloc": {allocErr: hal.ErrClosed},
		"Tx":    {txErr: hal.ErrClosed, room: 1},
		"Flush": {flushErr: hal.ErrClosed, room: 1},
	} {
		for _, s := range senders {
			t.Run(call+" for "+s.name, func(t *testing.T) {
				l := &ledger{fullBridge: newIdleBridge(t), t: t}
				*l.queue = failing
				l.write(s)
				if !l.SendFrames() || l.IsIdle() {
					t.Error("the owner is not asked to call Flush")
				}
				before := l.Drops()["tx-device-gone"]
				if call == "Alloc" && before != 1 {
					t.Errorf("the packet that got no frame is counted %d times", before)
				}
				*l.queue = narrowQueue{room: 10}
				for _, s := range senders {
					l.write(s)
				}
				for _, send := range []func() (bool, error){l.Flush, l.FlushOwn} {
					if waiting, err := send(); waiting || err != hal.ErrClosed {
						t.Errorf("a flush returns %v, %v", waiting, err)
					}
				}
				if n := int(l.Drops()["tx-device-gone"] - before); n != len(senders) || len(l.queue.sent) > 0 {
					t.Errorf("of %d later packets, %d are counted and %d sent", len(senders), n, len(l.queue.sent))
				}
				l.close()
			})
		}
	}
}

// A socket whose send buffer is full waits until the device has taken the last packet before its mark,
// and not for later packets.
func TestMarkIsPassedWithItsLastPacket(t *testing.T) {
	data := tcpFrame(1, push, 1, 10)
	for room := range 4 { // the other packets wait without frames
		f := newIdleBridge(t)
		f.queue.room, f.queue.refuses = room, math.MaxInt
		for range 3 {
			f.WriteFrame(data)
		}
		mark := f.Mark(true)
		f.WriteFrame(data)
		later := f.Mark(false)
		f.queue.room = 4 - room
		for taken, want := range []Stage{InBridge, InBridge, InBridge, Sent} {
			if got := f.StageOf(mark); got != want {
				t.Errorf("with %d frames, after %d of 3 packets: the stage is %d, want %d", room, taken, got, want)
			}
			if taken < 3 {
				f.queue.refuses = 3 - taken
				f.Flush()
			}
		}
		f.queue.txErr = hal.ErrClosed
		if f.Flush(); f.StageOf(later) != Sent {
			t.Error("a socket waits for a device that has failed")
		}
	}
}

func TestNoSocketWaitsForADiscardedPacket(t *testing.T) {
	f := newIdleBridge(t)
	f.queue.room, f.queue.refuses = 1, 1
	f.WriteFrame(tcpFrame(1, push, 1, 10))
	mark := f.Mark(true)
	f.Discard()
	if got := f.StageOf(mark); got != Sent {
		t.Errorf("the stage is %d, want %d", got, Sent)
	}
}

// Senders are held back until the backlog is empty. A backlog that is never empty needs no growing memory.
func TestCongestionLastsUntilTheBacklogIsEmpty(t *testing.T) {
	f, data := newIdleBridge(t), tcpFrame(1, push, 1, 1000)
	for range congestedBytes/len(data) + 1 {
		f.WriteFrame(data)
	}
	if !f.Congested() {
		t.Errorf("%d bytes are no congestion", f.Backlog())
	}
	f.send(f.Unsent() - 3)
	for range 1000 {
		f.WriteFrame(data)
		f.send(1)
	}
	if !f.Congested() || cap(f.backlog) > 500 {
		t.Errorf("3 packets wait in a backlog with room for %d, and Congested returns %v", cap(f.backlog), f.Congested())
	}
	if f.send(3); f.Congested() {
		t.Error("an empty backlog is congested")
	}
}
