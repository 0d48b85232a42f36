package offload

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// arrival is a packet of a burst, as received.
type arrival struct {
	chain   []hal.Frame
	headers Headers
}

func arrive(t testing.TB, b, cuts []byte) arrival {
	t.Helper()
	a := arrival{chain: chain(b, cuts)}
	var err error
	if a.headers, err = Parse(a.chain[0].Data); err != nil {
		t.Fatal(err)
	}
	return a
}

// delivery is a packet delivered to the stack, made of count segments.
type delivery struct {
	bytes []byte
	count int
}

// merge runs a burst through m, as its documentation describes.
func merge(m *Merger, burst []arrival) (got []delivery) {
	next := func() {
		for p := m.Next(); p != nil; p = m.Next() {
			b := make([]byte, p.Len())
			p.CopyTo(b)
			got = append(got, delivery{b, p.Segments()})
		}
	}
	for i := range burst {
		a := &burst[i]
		took := m.Add(a.chain, &a.headers)
		next()
		if !took {
			got = append(got, delivery{join(a.chain), 0})
		}
	}
	m.End()
	next()
	return got
}

// clearCsum sets the TCP checksum to zero.
func clearCsum(b []byte) []byte {
	h, _ := Parse(b)
	b = bytes.Clone(b)
	clear(b[h.L4+16 : h.L4+18])
	return b
}

// streams are packets whose segments can be joined.
func streams() map[string]packet {
	return map[string]packet{
		"tcp4":         {proto: iphdr.TCP, l4: tcpHeader(0, 0x18)},
		"tcp4 options": {proto: iphdr.TCP, l4: tcpHeader(12, 0x18)},
		"tcp6":         {v6: true, proto: iphdr.TCP, l4: tcpHeader(12, 0x10)},
	}
}

// A Merger restores what a Cutter has cut.
func TestMergerJoins(t *testing.T) {
	for name, p := range streams() {
		for _, cuts := range [][]byte{nil, {200, 7, 0, 91}} {
			t.Run(fmt.Sprint(name, cuts), func(t *testing.T) {
				p.payload = random(rng(1), 10000)
				var burst []arrival
				segments := p.refCut(1448)
				for _, b := range segments {
					burst = append(burst, arrive(t, append(b, "padding"...), cuts))
				}
				var m Merger
				for i := range uint32(2) { // it can be reused
					advance(burst, i*10000)
					p.l4 = bytes.Clone(p.l4)
					binary.BigEndian.PutUint32(p.l4[4:], binary.BigEndian.Uint32(p.l4[4:])+i*10000)
					got := merge(&m, burst)
					if len(got) != 1 || got[0].count != len(segments) {
						t.Fatalf("%d segments became %d packets", len(segments), len(got))
					}
					if !bytes.Equal(clearCsum(got[0].bytes), clearCsum(p.bytes())) {
						t.Fatalf("got  %x\nwant %x", got[0].bytes[:100], p.bytes()[:100])
					}
				}
			})
		}
	}
}

// advance adds to the sequence numbers of a burst.
func advance(burst []arrival, by uint32) {
	for i := range burst {
		seq := burst[i].chain[0].Data[burst[i].headers.L4+4:]
		binary.BigEndian.PutUint32(seq, binary.BigEndian.Uint32(seq)+by)
	}
}

// A stream that was out of order is not merged, until it has been in order for a while.
func TestMergerLeavesStreamsOutOfOrder(t *testing.T) {
	p := streams()["tcp4"]
	p.payload = make([]byte, 1000)
	var m Merger
	send := func(i int) arrival {
		s := p
		s.l4 = bytes.Clone(p.l4)
		binary.BigEndian.PutUint32(s.l4[4:], uint32(i)*1000)
		return arrive(t, s.bytes(), nil)
	}
	if got := merge(&m, []arrival{send(0), send(1), send(3), send(4), send(2), send(5)}); len(got) != 5 {
		t.Fatalf("two in order and four that are not became %d packets", len(got))
	}
	at := 6
	for ; at < 4+inOrderAfter; at += 2 {
		if got := merge(&m, []arrival{send(at), send(at + 1)}); len(got) != 2 {
			t.Fatalf("joined again after %d segments", at-4)
		}
	}
	if got := merge(&m, []arrival{send(at), send(at + 1)}); len(got) != 1 {
		t.Fatalf("not joined after %d segments in order", at-4)
	}
}

// A SYN begins another connection. Its sequence numbers are unrelated to those of the previous one
// with the same ports.
func TestMergerResetsOrderOnSYN(t *testing.T) {
	p := streams()["tcp4"]
	p.payload = make([]byte, 1000)
	var m Merger
	send := func(seq uint32, flags byte) arrival {
		s := p
		s.l4 = bytes.Clone(p.l4)
		binary.BigEndian.PutUint32(s.l4[4:], seq)
		if flags != 0 {
			s.l4[13], s.payload = flags, nil
		}
		return arrive(t, s.bytes(), nil)
	}
	merge(&m, []arrival{send(2_000_000_000, 0), send(2_000_001_000, 0)})
	if got := merge(&m, []arrival{send(7000, 0), send(8000, 0)}); len(got) != 2 {
		t.Fatal("joined behind a gap")
	}
	if got := merge(&m, []arrival{send(8999, tcpSYN), send(9000, 0), send(10_000, 0)}); len(got) != 2 {
		t.Fatalf("a SYN and two segments behind it became %d packets", len(got))
	}
}

// Two segments are merged only if certain fields are the same.
func TestMergerCompares(t *testing.T) {
	tests := []struct {
		name   string
		v6     bool
		change func(p *packet, b []byte) // of the second segment; the checksums do not matter
		joins  bool
	}{
		{"nothing", false, func(*packet, []byte) {}, true},
		{"nothing, IPv6", true, func(*packet, []byte) {}, true},
		{"PSH", false, func(p *packet, b []byte) { b[p.l4At+13] ^= tcpPSH }, true},
		{"window", false, func(p *packet, b []byte) { b[p.l4At+14]++ }, true},
		{"identification", false, func(p *packet, b []byte) { b[18]++ }, true},
		{"station", false, func(p *packet, b []byte) { b[11]++ }, false},
		{"type of service", false, func(p *packet, b []byte) { b[15]++ }, false},
		{"don't fragment", false, func(p *packet, b []byte) { b[20] ^= 0x40 }, false},
		{"time to live", false, func(p *packet, b []byte) { b[22]++ }, false},
		{"traffic class", true, func(p *packet, b []byte) { b[15] ^= 0x10 }, false},
		{"flow label", true, func(p *packet, b []byte) { b[17]++ }, false},
		{"hop limit", true, func(p *packet, b []byte) { b[21]++ }, false},
		{"source address", false, func(p *packet, b []byte) { b[29]++ }, false},
		{"source address, IPv6", true, func(p *packet, b []byte) { b[37]++ }, false},
		{"destination port", false, func(p *packet, b []byte) { b[p.l4At+3]++ }, false},
		{"a gap", false, func(p *packet, b []byte) { b[p.l4At+7]++ }, false},
		{"acknowledgement", false, func(p *packet, b []byte) { b[p.l4At+11]++ }, false},
		{"data offset", false, func(p *packet, b []byte) { b[p.l4At+12] += 0x10 }, false},
		{"options", false, func(p *packet, b []byte) { b[p.l4At+31]++ }, false},
		{"FIN", false, func(p *packet, b []byte) { b[p.l4At+13] |= tcpFIN }, false},
		{"SYN", false, func(p *packet, b []byte) { b[p.l4At+13] |= tcpSYN }, false},
		{"RST", false, func(p *packet, b []byte) { b[p.l4At+13] |= 0x04 }, false},
		{"URG", false, func(p *packet, b []byte) { b[p.l4At+13] |= 0x20 }, false},
		{"ECE", false, func(p *packet, b []byte) { b[p.l4At+13] |= 0x40 }, false},
		{"CWR", false, func(p *packet, b []byte) { b[p.l4At+13] |= tcpCWR }, false},
		{"no ACK", false, func(p *packet, b []byte) { b[p.l4At+13] &^= tcpACK }, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			first := packet{v6: tt.v6, proto: iphdr.TCP, l4: tcpHeader(12, 0x10), payload: []byte("first")}
			a := first.bytes()
			second := first
			second.l4 = bytes.Clone(first.l4)
			second.payload = []byte("second")
			binary.BigEndian.PutUint32(second.l4[4:], binary.BigEndian.Uint32(second.l4[4:])+5)
			b := second.bytes()
			tt.change(&second, b)

			var m Merger
			got := merge(&m, []arrival{arrive(t, a, nil), arrive(t, b, nil)})
			if joined := len(got) == 1; joined != tt.joins {
				t.Fatalf("joined: %v", joined)
			}
			if !tt.joins && (!bytes.Equal(got[0].bytes, a) || !bytes.Equal(got[1].bytes, b)) {
				t.Errorf("the packets were changed, or changed places")
			}
		})
	}
}

// Packets that are not plain TCP data are not merged. They do not overtake earlier packets of the
// same stream.
func TestMergerLeavesOtherPackets(t *testing.T) {
	for name, p := range kinds() {
		p.payload = []byte("payload")
		var m Merger
		a := arrive(t, p.bytes(), nil)
		if plain := name == "tcp4"; m.Add(a.chain, &a.headers) != plain { // the others have IP options, FIN or CWR
			t.Errorf("%s: taken: %v", name, !plain)
		}
	}
	p := streams()["tcp4"]
	p.payload = []byte("data")
	data := p.bytes()
	p.payload = nil
	binary.BigEndian.PutUint32(p.l4[4:], binary.BigEndian.Uint32(p.l4[4:])+4)
	ack := append(p.bytes(), 0, 0, 0, 0, 0, 0) // padded to the shortest frame of Ethernet
	var m Merger
	got := merge(&m, []arrival{arrive(t, data, nil), arrive(t, ack, nil)})
	if len(got) != 2 || !bytes.Equal(got[0].bytes, data) || got[1].count != 0 {
		t.Errorf("data and acknowledgement: %x", got)
	}
	super := arrive(t, data, nil)
	super.chain[0].Meta.GSO = hal.GSOTCP4
	if m.Add(super.chain, &super.headers) {
		t.Error("a super-frame was taken")
	}
}

func TestMergerLimits(t *testing.T) {
	p := streams()["tcp4"]
	p.payload = make([]byte, 65000)
	burst := func(p packet, size int) (burst []arrival) {
		for _, b := range p.refCut(size) {
			burst = append(burst, arrive(t, b, nil))
		}
		return burst
	}
	for limit, segments := range map[int]int{1: 1, 54 + 1999: 1, 54 + 2000: 2, 54 + 16000: 16} {
		m := Merger{Limit: limit}
		for i, d := range merge(&m, burst(p, 1000)) {
			if want := min(segments, 65-i*segments); d.count != want {
				t.Errorf("limit %d: packet %d has %d segments, not %d", limit, i, d.count, want)
			}
		}
	}
	for name, p := range streams() {
		p.payload = make([]byte, 60000)
		long := burst(p, 1000)
		p.l4 = bytes.Clone(p.l4)
		binary.BigEndian.PutUint32(p.l4[4:], binary.BigEndian.Uint32(p.l4[4:])+60000)
		long = append(long, burst(p, 1000)...)
		var m Merger
		for _, d := range merge(&m, long) {
			h, err := Parse(d.bytes)
			if err != nil || h.Total != len(d.bytes) {
				t.Errorf("%s: a packet of %d bytes says %d: %v", name, len(d.bytes), h.Total, err)
			}
		}
	}
	// More streams than it merges at a time: all packets arrive, in order within each stream.
	var many []arrival
	for round := range 2 {
		for port := range 2 * mergeStreams {
			p := streams()["tcp4"]
			p.payload = []byte("x")
			p.l4[1] = byte(port)
			p.l4[7] += byte(round)
			many = append(many, arrive(t, p.bytes(), nil))
		}
	}
	var m Merger
	if got := merge(&m, many); len(got) != len(many) {
		t.Errorf("%d packets of %d", len(got), len(many))
	}
}

// FuzzMerger merges bursts of segments of several streams, with some of them lost, duplicated,
// changed or in several frames. In each stream the same bytes must come out with the same sequence
// numbers and in the same order, in valid packets.
func FuzzMerger(f *testing.F) {
	f.Add([]byte{0, 1, 2, 0, 1, 2, 0, 0, 0, 0, 0, 1, 1, 1}, uint16(100), uint16(300))
	f.Add([]byte{0, 16, 0, 32, 0, 48, 0, 64, 0, 80, 0, 96, 0, 112, 1, 128}, uint16(1448), uint16(0))
	f.Fuzz(func(t *testing.T, script []byte, size, limit uint16) {
		if len(script) > 200 {
			return
		}
		var burst []arrival
		var next [12]uint32
		want := make(map[uint16][]byte)
		for _, op := range script {
			stream, change := op&15%12, op>>4
			p := streams()[[]string{"tcp4", "tcp4 options", "tcp6"}[stream%3]]
			p.l4[0], p.l4[1] = 0, stream
			p.payload = bytes.Repeat([]byte{op}, int(size)%1448+1)
			seq := next[stream]
			next[stream] += uint32(len(p.payload))
			switch change {
			case 1:
				seq += 3
			case 2:
				seq -= min(seq, 5)
			case 3:
				p.l4[11]++
			case 4:
				p.l4[13] |= tcpFIN
			case 5:
				p.l4[13] ^= tcpPSH
			case 6:
				p.payload = nil
			case 7:
				p.l4[15]++
			}
			binary.BigEndian.PutUint32(p.l4[4:], seq)
			a := arrive(t, p.bytes(), []byte{op, 200, byte(size)})
			want[uint16(stream)] = append(want[uint16(stream)], places(join(a.chain))...)
			burst = append(burst, a)
		}
		m := Merger{Limit: int(limit)}
		got := make(map[uint16][]byte)
		for _, d := range merge(&m, burst) {
			h, _ := Parse(d.bytes)
			got[h.SrcPort] = append(got[h.SrcPort], places(d.bytes)...)
			if limit > 0 && d.count > 1 && len(d.bytes) > int(limit) {
				t.Fatalf("%d bytes", len(d.bytes))
			}
			var s Sum
			h.addPseudo(&s, d.bytes, len(d.bytes)-h.L4)
			binary.BigEndian.PutUint16(d.bytes[h.L4+16:], s.Fold())
			whole := chain(d.bytes, nil)
			whole[0].Meta = hal.Meta{NeedsCsum: true, CsumStart: uint16(h.L4), CsumOffset: 16}
			if err := Complete(whole); err != nil || Verify(whole) != Valid {
				t.Fatalf("%v, %v: %x", err, Verify(whole), d.bytes)
			}
		}
		for stream := range want {
			if !bytes.Equal(got[stream], want[stream]) {
				t.Fatalf("stream %d: got %x\nwant %x", stream, got[stream], want[stream])
			}
		}
	})
}

// places returns the sequence number of each byte of a segment, followed by the byte. An empty
// segment has an entry of its own.
func places(b []byte) (list []byte) {
	h, _ := Parse(b)
	seq := binary.BigEndian.Uint32(b[h.L4+4:])
	if h.Total == h.Payload {
		return append(binary.BigEndian.AppendUint32(nil, seq), b[h.L4+13])
	}
	for i, v := range b[h.Payload:h.Total] {
		list = append(binary.BigEndian.AppendUint32(list, seq+uint32(i)), v)
	}
	return list
}

func TestMergerAllocatesNothing(t *testing.T) {
	burst := mergeBurst(t, 64, 1448)
	out := make([]byte, 65535+14)
	var m Merger
	run := func() { advance(burst, 64*1448); mergeInto(&m, burst, out) }
	run()
	if n := testing.AllocsPerRun(100, run); n != 0 {
		t.Errorf("%v allocations a burst", n)
	}
}

// BenchmarkMerger merges bursts of 64 frames. For comparison it also copies them, which is the
// least work of a receiver.
func BenchmarkMerger(b *testing.B) {
	for _, size := range []int{64, 1448} {
		burst := mergeBurst(b, 64, size)
		out := make([]byte, 65535+14)
		b.Run(fmt.Sprintf("payload=%d/merge", size), func(b *testing.B) {
			var m Merger
			b.SetBytes(int64(64 * size))
			for b.Loop() {
				advance(burst, uint32(64*size))
				mergeInto(&m, burst, out)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/64, "ns/frame")
		})
		b.Run(fmt.Sprintf("payload=%d/copy", size), func(b *testing.B) {
			b.SetBytes(int64(64 * size))
			for b.Loop() {
				n := 0
				for i := range burst {
					n += copy(out[n%1000:], burst[i].chain[0].Data)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/64, "ns/frame")
		})
	}
}

func mergeBurst(t testing.TB, n, size int) (burst []arrival) {
	p := streams()["tcp4 options"]
	for i := range n {
		p.payload = make([]byte, size)
		burst = append(burst, arrive(t, p.bytes(), nil))
		advance(burst[i:], uint32(i*size))
	}
	return burst
}

func mergeInto(m *Merger, burst []arrival, out []byte) {
	for i := range burst {
		m.Add(burst[i].chain, &burst[i].headers)
		for p := m.Next(); p != nil; p = m.Next() {
			p.CopyTo(out[:p.Len()])
		}
	}
	m.End()
	for p := m.Next(); p != nil; p = m.Next() {
		p.CopyTo(out[:p.Len()])
	}
}
