package server

import (
	"log/slog"
	"math/rand/v2"
	"testing"
)

// Whatever the connections do, their buffers and the spare ones stay within the limit, and no
// connection is closed while another one holds more.
func TestMemoryLimit(t *testing.T) {
	const limit = 1 << 16
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := &loop{service: &service{log: warnings{logger: slog.New(slog.DiscardHandler)}}, memory: memory{limit: limit}}
		conns := make([]*Conn, 20)
		for range 1000 {
			before := map[*Conn]int{}
			for i, c := range conns {
				if c == nil || c.state == closing {
					conns[i] = &Conn{loop: l, state: serving}
				}
				before[conns[i]] = conns[i].held
			}
			c := conns[random.IntN(len(conns))]
			b, n := []*buffer{&c.in, &c.out}[random.IntN(2)], random.IntN(1<<random.IntN(16))
			if random.IntN(3) == 0 {
				c.drop(b, n)
				c.shrink(b)
			} else {
				c.append(b, make([]byte, n))
			}
			total, mostOpen := 0, 0
			for _, other := range conns {
				total += cap(other.in.data) + cap(other.out.data)
				if other.state == serving {
					mostOpen = max(mostOpen, before[other])
				}
			}
			for _, other := range conns {
				if other != c && other.state == closing && before[other] < mostOpen {
					t.Fatalf("seed %d: a holder of %d bytes was closed, and not one of %d", seed, before[other], mostOpen)
				}
			}
			if m := &l.memory; total != m.held || total+spareBytes(m) > limit {
				t.Fatalf("seed %d: the buffers have %d bytes, %d are counted, and %d are spare", seed, total, m.held, spareBytes(m))
			}
			l.batch = l.batch[:0]
		}
	}
}

func spareBytes(m *memory) (n int) {
	for _, spare := range m.spare {
		for _, p := range spare {
			n += cap(p)
		}
	}
	return n
}

// A request that arrives byte by byte is copied about twice, and not once for each byte.
func TestBufferGrowsInLinearTime(t *testing.T) {
	c := &Conn{loop: &loop{memory: memory{limit: 1 << 30}}}
	const size = 1 << 18
	copied := 0
	for i := range size {
		before := c.in.data
		c.append(&c.in, []byte{'x'})
		c.shrink(&c.in)
		if i > 0 && &before[0] != &c.in.data[0] {
			copied += i
		}
	}
	if copied > 2*size {
		t.Errorf("%d bytes were copied for %d", copied, size)
	}
}
