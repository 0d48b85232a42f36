package stack

import (
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A placingDevice receives payload into the memory that the host offers, as TAPs and packet sockets do.
type placingDevice struct {
	hal.Device
	placed, moved int // packets that the host took there, and others that were received there
}

func (d *placingDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return &placingRx{RxQueue: rx, d: d}, tx, err
}

type placingRx struct {
	hal.RxQueue
	d     *placingDevice
	ahead []hal.Frame // received and not returned yet
}

// Rx returns one packet, or none. All packets fit a frame.
func (q *placingRx) Rx(fs []hal.Frame) (n int, err error) {
	if len(q.ahead) == 0 {
		q.ahead = make([]hal.Frame, q.d.Info().MaxChain)
		n, err = q.RxQueue.Rx(q.ahead)
		q.ahead = q.ahead[:n]
	}
	n = copy(fs[:1], q.ahead)
	q.ahead = q.ahead[n:]
	return n, err
}

const placedRef = 1 << 40

func (q *placingRx) RxPlaced(fs []hal.Frame, p hal.Placement) (n int, err error) {
	for n+1+hal.MaxPlaced <= len(fs) {
		headers, pieces := p.Room()
		k, err := q.Rx(fs[n:])
		if k == 0 {
			return n, err
		}
		f := &fs[n]
		n++
		room := newSource(pieces).left
		if len(pieces) == 0 || len(f.Data) <= headers || len(f.Data) > headers+room {
			continue
		}
		payload := f.Data[headers:]
		size := len(payload)
		for i := range pieces {
			pieces[i] = pieces[i][:copy(pieces[i], payload)]
			payload = payload[len(pieces[i]):]
		}
		if !p.Place(f.Data[:headers], size) {
			q.d.moved++
			continue
		}
		q.d.placed++
		f.Data = f.Data[:headers]
		for _, b := range pieces {
			if len(b) > 0 {
				fs[n-1].More = true
				fs[n] = hal.NewFrame(b, 0, len(b), placedRef)
				n++
			}
		}
	}
	return n, nil
}

func (q *placingRx) Release(fs []hal.Frame) {
	for i := range fs {
		if fs[i].Ref() != placedRef {
			q.RxQueue.Release(fs[i : i+1])
		}
	}
}

// The bytes read are the bytes sent if the device writes them into the waiting read, and also if it does so for packets
// that do not belong there: duplicates, segments behind a gap, and those of another connection.
func TestPlacedReads(t *testing.T) {
	placed, moved, seeds := 0, 0, testenv.Size(2, 12, 1000)
	for seed := range uint64(seeds) {
		dice := rand.New(rand.NewPCG(seed, 4))
		w := newWorldOn(t, seed, loopback.Config{Chunk: 1 << 16})
		d := &placingDevice{Device: w.dev}
		w.dev = d
		c := newTestPeerIn(w, Config{}, []string{"IPv4", "IPv6"}[seed%2], true)
		c.h.deferred.allowed.Store(true)
		readers := reader{c: c, next: c.seq, dice: dice, sizes: [3]int{3000, 200_000, 200_000}}
		for end, round := c.seq+4_000_000, 0; int32(end-readers.next) > 0; round++ {
			if round > 5000 {
				t.Fatalf("seed %d: the stream does not get on: read %d, acknowledged %d, window %d, reads %d", seed, end-readers.next, end-c.una, c.end-c.una, len(readers.reads))
			}
			for n := 0; n < 1000 && (len(readers.reads) == 0 || readers.next != c.una); n++ { // until a read waits
				readers.read()
			}
			c.seq = c.una // retransmit lost bytes
			for range 1 + dice.IntN(4) {
				c.sendRandomGSO(dice)
			}
			c.settle()
			c.settle() // sends the delayed acknowledgement
			readers.take()
		}
		placed, moved = placed+d.placed, moved+d.moved
		c.h.Close()
	}
	if placed < 4*seeds || moved < seeds/4 {
		t.Errorf("%d packets were received in place, and %d were moved: the test needs both", placed, moved)
	}
}

// A read without buffers gets a whole burst, also if the packets of the burst before had other lengths.
func TestPlacedReadGetsWholeBurst(t *testing.T) {
	w := newWorldOn(t, 1, loopback.Config{Chunk: 1 << 16})
	d := &placingDevice{Device: w.dev}
	w.dev = d
	c := newTestPeerIn(w, Config{}, "IPv4", true)
	c.h.deferred.allowed.Store(true)
	for round := range 4 { // the first one shows the host how long bursts are
		for _, burst := range [][]int{{40_000, 2000}, {2000, 40_000}, {60_000}, {60_000, 60_000}, {33_000}} {
			allocated, size, begin := 0, 0, c.seq
			f := submit(c.h, api.Request{Kind: api.KindRead, Sock: c.s, Alloc: func(_ *api.Op, n int) [][]byte {
				allocated = n
				return [][]byte{make([]byte, n)}
			}})
			for _, n := range burst {
				c.sendGSO(c.segment(0x18, stream(c.seq, n)))
				size += n
			}
			c.settle()
			if r := c.result(f); r.N != size {
				if round > 0 {
					t.Errorf("%v: a read returns %d bytes in %d, %v", burst, r.N, allocated, r.Err)
				}
				c.readStream(begin+uint32(r.N), size)
			}
			c.settle()
		}
	}
	if d.placed == 0 {
		t.Error("no packet was received in place")
	}
}

// sendRandomGSO sends a GSO packet within the window. Some are lost, duplicated or followed by one of another connection.
func (c *testPeer) sendRandomGSO(dice *rand.Rand) {
	n := min(1+dice.IntN(64_000), int(int32(c.end-c.seq)))
	if dice.IntN(3) > 0 {
		n = min(60_000, int(int32(c.end-c.seq)))
	}
	if n < 2000 {
		return
	}
	p, begin := stream(c.seq, n), c.seq
	switch dice.IntN(60) {
	case 0:
		c.seq += uint32(n)
		return
	case 1:
		c.sendGSO(c.segment(0x10, p))
		c.seq = begin
	case 2:
		port := c.peerAddr
		c.peerAddr = netip.AddrPortFrom(port.Addr(), 9001)
		c.sendGSO(c.segment(0x14, make([]byte, n))) // a reset gets no answer
		c.peerAddr, c.seq = port, begin
	case 3:
		c.sendSegment(0x10, nil)
	}
	c.sendGSO(c.segment(0x18, p))
}
