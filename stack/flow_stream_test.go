package stack

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// streamOf returns the bytes of the peer's stream from a sequence number on.
func streamOf(seq uint32, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		at := seq + uint32(i)
		b[i] = byte(at ^ at>>8 ^ at>>16)
	}
	return b
}

// sendStream sends n bytes of the stream in segments of size, one at a time: gVisor would get a burst as one segment.
func (c *testPeer) sendStream(n, size int) {
	for n > 0 {
		k := min(n, size)
		c.sendSegment(ack, streamOf(c.seq, k))
		c.settle()
		n -= k
	}
}

// readStream reads up to n bytes, and compares them with the stream from seq on.
func (c *testPeer) readStream(seq uint32, n int) (next uint32) {
	c.t.Helper()
	b := make([]byte, n)
	r := c.result(submit(c.h, api.Request{Kind: api.KindRead, Sock: c.s, Bufs: [][]byte{b}}))
	if !bytes.Equal(b[:r.N], streamOf(seq, r.N)) {
		c.t.Fatalf("%d bytes from %d on are not what was sent", r.N, seq)
	}
	return seq + uint32(r.N)
}

// The window closes and opens again while a program reads slowly, and not by whole segments. Meanwhile the peer probes
// the closed window.
func TestFlowsServeSlowReaders(t *testing.T) {
	onBothTCPs(t, Config{ReadBuffer: 128 << 10}, "IPv4", func(t *testing.T, c *testPeer) {
		c.write(1)
		read := c.seq
		for range testenv.Size(1, 2, 2) {
			for c.end != c.seq {
				c.sendStream(min(1400, int(c.end-c.seq)), 1400)
			}
			for i := 0; read != c.seq; i++ {
				read = c.readStream(read, 1500+i*i*200)
				if i == 1 {
					c.say(ack|psh, string(streamOf(c.seq, 1)))
					c.awaitDelayedACK()
					c.seq = c.una
				}
			}
			c.pass(time.Second)
			if c.end == c.seq {
				t.Fatal("the window stays closed")
			}
		}
	})
}

// A GSO packet of several frames goes to the waiting read. Later reads get the bytes for which that has no room.
func TestFlowsTakeGSOPackets(t *testing.T) {
	for _, family := range families {
		for _, chunk := range []int{0, 1000} {
			c := newWorldOn(t, 1, loopback.Config{Chunk: chunk}).newPeer(Config{}, family)
			c.answer()
			for _, n := range []int{2000, 60_000, 30_000} {
				b, begin := make([]byte, 20_000), c.seq
				f := submit(c.h, api.Request{Kind: api.KindRead, Sock: c.s, Bufs: [][]byte{b}})
				c.sendGSO(c.segment(psh|ack, streamOf(c.seq, n)))
				c.settle()
				r := c.result(f)
				if r.N != min(n, len(b)) || !bytes.Equal(b[:r.N], streamOf(begin, r.N)) {
					t.Errorf("%s, frames of %d: a read of %d bytes returns %d, %v", family, chunk, n, r.N, r.Err)
				}
				for next := begin + uint32(r.N); next != c.seq; {
					next = c.readStream(next, 7000)
				}
			}
		}
	}
}

// sendGSO sends a GSO packet, which stands for several segments of 1400 bytes.
func (c *testPeer) sendGSO(segment []byte) {
	p := c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), 6, segment, 0, false, 0)
	h, _ := offload.Parse(p)
	chain := make([]hal.Frame, 100)
	n, err := c.tx.Alloc(chain, len(p))
	if n == 0 {
		c.t.Fatal(err)
	}
	for i := range chain[:n] {
		p = p[copy(chain[i].Data, p):]
	}
	chain[0].Meta = hal.Meta{NeedsCsum: true, CsumStart: uint16(h.L4), CsumOffset: 16, GSO: hal.GSOTCP4, GSOSize: 1400, HdrLen: uint16(h.Payload)}
	if h.Version == 6 {
		chain[0].Meta.GSO = hal.GSOTCP6
	}
	if _, err := c.tx.Tx(chain[:n]); err != nil {
		c.t.Fatal(err)
	}
	c.tx.Flush()
}

// The bytes read are the bytes sent, for reads of all sizes, with loss, duplicates and reordering.
func TestFlowsReadWhatWasSent(t *testing.T) {
	for seed := range uint64(testenv.Size(4, 12, 1000)) {
		dice := rand.New(rand.NewPCG(seed, 3))
		c := newTestPeer(t, Config{}, families[seed%2])
		if seed%3 == 0 {
			c.option(api.ReadBuffer(10_000 + dice.IntN(50_000)))
			c.write(1)
		}
		readers := reader{c: c, next: c.seq, dice: dice, sizes: [3]int{100, 3000, 100_000}}
		for end, round := c.seq+200_000, 0; int32(end-readers.next) > 0; round++ {
			if round > 5000 {
				t.Fatalf("seed %d: the stream does not get on: read %d, acknowledged %d, window %d, reads %d; %+v", seed, readers.next-(end-200_000), c.una-(end-200_000), c.end-c.una, len(readers.reads), c.h.Stats().Conns[1])
			}
			c.seq = c.una // retransmit lost bytes
			for range dice.IntN(40) {
				c.sendRandom(dice)
			}
			if dice.IntN(2) == 0 {
				c.settle() // the bytes arrive while no read waits
			}
			readers.read()
		}
		c.h.Close()
	}
}

// sendRandom sends a segment within the window. Some are lost, duplicated, or arrive as two segments in reverse order.
func (c *testPeer) sendRandom(dice *rand.Rand) {
	n := min(1+dice.IntN(1400), int(int32(c.end-c.seq)))
	if n <= 0 {
		return
	}
	p, next := streamOf(c.seq, n), c.seq+uint32(n)
	switch dice.IntN(50) {
	case 0:
	case 1:
		c.sendSegment(ack, p)
		c.seq -= uint32(n)
		c.sendSegment(psh|ack, p)
	case 2:
		c.seq += uint32(n / 2)
		c.sendSegment(ack, p[n/2:])
		c.seq = next - uint32(n)
		c.sendSegment(ack, p[:n/2])
	default:
		c.sendSegment(ack, p)
	}
	c.seq = next
}

// A reader reads the stream in pieces of random sizes, into buffers of its own or of the allocator.
type reader struct {
	c     *testPeer
	next  uint32 // sequence number of the next byte
	dice  *rand.Rand
	sizes [3]int // each read has up to one of these
	reads []flight
	bufs  []*[]byte
}

// read submits some reads, and takes the results of those that are done.
func (r *reader) read() {
	r.submit()
	r.c.settle()
	r.take()
}

func (r *reader) submit() {
	for range r.dice.IntN(3) {
		b := make([]byte, 1+r.dice.IntN(r.sizes[r.dice.IntN(3)]))
		q := api.Request{Kind: api.KindRead, Sock: r.c.s, Bufs: [][]byte{b[:len(b)/2], b[len(b)/2:]}}
		if r.dice.IntN(2) == 0 {
			q.Bufs, q.Max = nil, len(b)
			q.Alloc = func(_ *api.Op, n int) [][]byte { return [][]byte{b[:n]} }
		}
		r.reads, r.bufs = append(r.reads, submit(r.c.h, q)), append(r.bufs, &b)
	}
}

func (r *reader) take() {
	for len(r.reads) > 0 {
		select {
		case res := <-r.reads[0].done:
			if got := (*r.bufs[0])[:res.N]; res.Err != nil || res.N == 0 || !bytes.Equal(got, streamOf(r.next, res.N)) {
				r.c.t.Fatalf("a read from %d on returns %d bytes, %v, and not what was sent", r.next, res.N, res.Err)
			}
			r.next += uint32(res.N)
			r.reads, r.bufs = r.reads[1:], r.bufs[1:]
		default:
			return
		}
	}
}

// A program reads in pieces what has filled the receive buffer, and then waits for more. The buffer grows meanwhile. The
// peer must learn of the new room at once, although reads of stored bytes need no turn.
func TestFlowsReopenWindowWithoutTurn(t *testing.T) {
	for size := 300; size < 20_000; size += testenv.Size(5000, 1250, 25) {
		c := newTestPeer(t, Config{ReadBuffer: 64 << 10}, "IPv4")
		for read, flight := c.seq, 0; flight < 5; flight++ {
			for c.end != c.seq {
				segment := min(1400-size%700, int(c.end-c.seq))
				c.sendStream(segment, segment)
				c.pass(time.Millisecond)
			}
			for read != c.seq {
				f := submit(c.h, api.Request{Kind: api.KindRead, Sock: c.s, Bufs: [][]byte{make([]byte, size)}})
				read += uint32((<-f.done).N)
				c.now = c.now.Add(time.Millisecond)
			}
			if c.deliver(); c.end == c.seq {
				t.Errorf("reads of %d bytes: the peer does not learn of the room after flight %d", size, flight)
				break
			}
		}
		c.h.Close()
	}
}
