package tcpconn

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"reflect"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

func FuzzParseHeader(f *testing.F) {
	for _, options := range []string{
		"", "\x01\x01\x08\x0aabcdefgh", "\x08\x0aabcdefgh\x05\x12abcdefghijklmnop", "\x05\x22" + string(pattern[:32]),
		"\x02\x04ab\x04\x02\x08\x0aabcdefgh\x01\x03\x03\xff", "\x05\x00", "\x05\x01", "\x08\xff", "\x01\x08", "\x00\x08\x0aabcdefgh", "\x08\x06abcd\x05\x06abcd",
	} {
		f.Add([]byte(string(pattern[:MinHeaderLen]) + options))
	}
	f.Fuzz(func(t *testing.T, h []byte) {
		if len(h) < MinHeaderLen || len(h) > MaxHeaderLen {
			return
		}
		var s, again Segment
		s.ParseHeader(h)
		out := make([]byte, s.HeaderLen())
		s.PutHeader(out, 1, 2)
		again.ParseHeader(out)
		if !reflect.DeepEqual(s, again) || !bytes.Equal(out[4:12], h[4:12]) || !bytes.Equal(out[13:16], h[13:16]) {
			t.Fatalf("%x is parsed as %+v, written as %x, and parsed again as %+v", h, s, out, again)
		}
	})
}

// FuzzConn steps a connection with segments, calls and time, from LISTEN, SYN-SENT or ESTABLISHED. Most numbers of a segment
// are relative to the connection's state, or it would refuse nearly all. Each input runs with and without header prediction.
func FuzzConn(f *testing.F) {
	random := rand.NewChaCha8([32]byte{1})
	for range 64 {
		b := make([]byte, 1000)
		random.Read(b)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, input []byte) { bothWays(func() { fuzzConn(t, input) }) })
}

func fuzzConn(t *testing.T, input []byte) {
	z := fuzzer{input: input[:min(len(input), 4000)]}
	first := z.byte()
	z.now = [...]int64{0, 1e9, 1e17}[first%3]
	if from := first / 3 % 3; from == 0 {
		z.begin(t)
	} else if !z.open(t, from == 1) {
		return
	}
	for len(z.input) > 0 {
		z.step()
		z.check()
	}
	z.Abort(syscall.ECONNABORTED)
	for _, p := range z.packets {
		p.Release()
	}
	checkReleased(z.checked)
}

type fuzzer struct {
	*checked
	input    []byte
	now      int64
	received int64  // segments have brought all bytes before this position
	offered  []span // and these behind it, in order
	packets  []*Packet
}

// byte returns the next byte of the input, or 0.
func (z *fuzzer) byte() int {
	if len(z.input) == 0 {
		return 0
	}
	b := z.input[0]
	z.input = z.input[1:]
	return int(b)
}

func choose[T any](z *fuzzer, from ...T) T { return from[z.byte()%len(from)] }

// size returns from 0 to 61,440 bytes, most often few.
func (z *fuzzer) size() int {
	b := z.byte()
	return b & 15 << (b >> 4 % 13)
}

// near returns a position near another: most often that one, or some segments after it.
func (z *fuzzer) near(at int64) int64 {
	switch b := int64(z.byte()); {
	case b < 100:
		return at
	case b < 200:
		return at + (b%20-3)*int64(z.MSS())
	case b < 225:
		return at + b - 212
	case b < 250:
		return at + int64(z.size())
	}
	return at + int64(int8(z.byte()))<<24
}

// begin makes a connection without a handshake, so that its numbers can be about to wrap.
func (z *fuzzer) begin(t *testing.T) {
	h := Handshake{
		SendNext: choose[uint32](z, 0, 1<<31-3000, 1<<32-3000), ReceiveNext: choose[uint32](z, 0, 1<<31-3000, 1<<32-3000),
		SendWindow: choose(z, 65535, 3000, 0), ReceiveWindow: choose(z, 65535, 3000, 0),
		SendScale: choose[uint8](z, 0, 7, 14), ReceiveScale: choose[uint8](z, 0, 7, 14),
		MSS: choose(z, 1460, 536, 100, 0, 65535), SACK: choose(z, true, true, false), Timestamps: choose(z, true, false),
		ClockZero: choose[uint32](z, 1, 1<<32-50), PeerTimestamp: choose[uint32](z, 1, 0, 1<<32-50),
		RTT: choose(z, 10*time.Millisecond, time.Microsecond, 0), Congestion: choose(z, congestion.Names...),
	}
	most := choose(z, 0, 1<<18)
	h.ECN = choose(z, false, true)
	z.received = int64(h.ReceiveNext)
	z.checked = newChecked(t, h, Options{ReadBuffer: 1 << 16, WriteBuffer: 1 << 16, MaxReadBuffer: most, MaxWriteBuffer: most}, z.now)
}

func (z *fuzzer) step() {
	op := z.byte()
	switch op % 16 {
	case 0, 1, 2, 3, 4, 5, 6:
		z.segment()
	case 7, 8:
		z.write(z.size(), z.now)
	case 9:
		for range op >> 4 & 3 { // requests and their responses
			z.deliver(&Segment{Seq: uint32(z.rcv.nxt), Ack: z.SendNext(), Flags: ACK | PSH, Window: 65535, Len: 10})
			z.writeMessage(1+z.byte()*z.byte()>>6, z.now)
			z.check()
		}
		z.writeMessage(max(z.size(), 1), z.now)
	case 10:
		z.readUpTo(z.size(), z.now)
	case 11, 12:
		z.now += int64(z.size()) * choose(z, int64(time.Microsecond), 1, int64(time.Microsecond), 1e5)
	case 13:
		if at := z.Deadline(); at < z.now+int64(time.Hour) {
			z.now = max(z.now, at)
		}
		fallthrough
	case 14:
		z.tick(z.now)
	default:
		z.call()
	}
	z.checkRead()
	for n := [...]int{100, 100, 1, 0}[op>>6]; n > 0 && z.next(op&32 == 0, z.now) != nil; n-- { // the device may be full
		if z.packets = append(z.packets, z.seg.Packet(z.seg.HeaderLen())); len(z.packets) > 3 {
			z.packets[0].Release()
			z.packets = z.packets[1:]
		}
	}
}

func (z *fuzzer) segment() {
	snd, rcv := &z.snd, &z.rcv
	kind := z.byte()
	seq, ack := rcv.nxt, z.near(snd.una)
	s := Segment{Flags: ACK, Window: choose[uint16](z, 65535, 65535, 65535, 2000, 10, 1, 0), HasTimestamps: kind < 240}
	if kind&1 != 0 {
		seq, s.Len = z.near(choose(z, rcv.nxt, rcv.nxt, rcv.end, rcv.windowEnd)), cmp.Or(z.size(), z.MSS())
	}
	switch z.byte() {
	case 1, 2, 3, 4, 5, 6, 7, 8:
		ack = snd.nxt
	case 9, 10:
		s.Flags |= FIN
	case 11:
		s.Flags, s.Len, seq = ACK|FIN, 0, z.near(seq)
	case 12:
		s.Flags, s.Len, seq = Flags(z.byte()), 0, z.near(seq)
	case 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24:
		s.Flags, s.ECN = ACK|choose(z, ECE, CWR, PSH), Codepoint(z.byte()%4)
	case 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40: // a request
		s.Flags, s.Len, seq, ack, kind = ACK|PSH, z.size(), rcv.nxt, snd.nxt, 0
	}
	s.Seq, s.Ack = uint32(seq), uint32(ack)
	s.TSVal = rcv.timestamp + choose[uint32](z, 0, 0, 1, 1, 100, 1<<31-1, 1<<32-1)
	s.TSEcr = z.timestamp(z.now) - choose[uint32](z, 0, 10, 1000, 1<<31)
	s.Blocks = [...]int{0, 0, 0, 1, 1, 2, 3, 4}[kind>>1&7]
	for i := range s.Blocks {
		start := z.near(choose(z, snd.una, snd.una, snd.nxt-int64(z.MSS())))
		s.SACK[i] = Block{uint32(start), uint32(z.near(start + int64(z.MSS())))}
	}
	z.deliver(&s)
}

// deliver gives a segment its payload, and passes it to the connection.
func (z *fuzzer) deliver(s *Segment) {
	seq := unwrap(s.Seq, z.rcv.nxt)
	payload := bytesAt(seq, s.Len)
	s.Payload = nil
	s.AddPiece(payload[:s.Len/3])
	s.AddPiece(payload[s.Len/3:])
	if s.Len%2 == 1 && s.Len <= z.RoomForRun(s) {
		s.Joined = len(s.Payload) - 1
	}
	i, _ := slices.BinarySearchFunc(z.offered, seq, func(s span, at int64) int { return cmp.Compare(s.start, at) })
	z.offered = slices.Insert(z.offered, i, span{seq, seq + int64(s.Len)})
	z.receive(s, choose(z, 0, 0, 100, period), z.now)
}

// checkRead checks that segments have brought all bytes that were read. The right value of a byte is no proof: pooled
// memory may have it from the last input.
func (z *fuzzer) checkRead() {
	for len(z.offered) > 0 && z.offered[0].start <= z.received {
		z.received, z.offered = max(z.received, z.offered[0].end), z.offered[1:]
	}
	z.must(z.read.at+int64(z.Unread()) <= z.received, "a byte that can be read was received")
}

// call makes one of the rarer calls.
func (z *fuzzer) call() {
	switch z.byte() % 24 {
	case 0, 1:
		z.CloseWrite(z.now)
	case 2:
		choose(z, func() { z.Close(z.now) }, z.Refuse, func() { z.Abort(syscall.ECONNABORTED) }, func() { z.now += int64(timestampLife) })()
	case 3, 4, 5:
		z.Pressure = choose(z, 0, Scarce, Exhausted)
	case 6, 7:
		z.ReadBuffer = 1 + z.size()
	case 8, 9:
		z.WriteBuffer = 1 + z.size()
	case 10, 11:
		z.Nagle = !z.Nagle
	case 12:
		z.UserTimeout = choose(z, 0, time.Second, Never)
	case 13, 14:
		z.SetKeepAlive(KeepAlive{true, choose(z, time.Second, Never), choose(z, time.Second, Never), z.byte() % 4}, z.now)
	case 15, 16:
		z.SetCongestion(choose(z, congestion.Names...), z.now)
	case 17, 18:
		z.SetPathMSS(z.size())
	case 19:
		if z.Quotes(uint32(z.near(z.snd.una))) {
			z.Unreachable(syscall.EHOSTUNREACH)
		}
	case 20:
		z.UnsentLimit = z.size()
	default:
		z.must(z.Memory() >= z.Unacked()+z.Unread() && z.Acked() <= z.sentEnd-z.snd.first && z.Stats().Window > 0, "the figures are possible")
	}
	z.UpdateWindow()
}
