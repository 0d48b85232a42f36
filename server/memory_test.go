package server

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// Buffers keep their own bytes, and together with the spare ones stay within the limit.
func TestBuffers(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := &memory{limit: 1 << 16, poisons: true}
		buffers := make([]buffer, 20)
		for range 1000 {
			i := random.IntN(len(buffers))
			b, n := &buffers[i], random.IntN(1<<random.IntN(16))
			if bytes.Count(b.bytes(), []byte{byte(i)}) != b.len() {
				t.Fatalf("seed %d: a buffer has the bytes of another one", seed)
			}
			if random.IntN(3) == 0 || b.growth(n) > m.free() {
				m.drop(b, n)
				m.shrink(b)
			} else {
				m.append(b, bytes.Repeat([]byte{byte(i)}, n), responses)
			}
			total := 0
			for _, b := range buffers {
				total += cap(b.data)
			}
			if total != m.total() || total+spareBytes(m) > m.limit {
				t.Fatalf("seed %d: the buffers have %d bytes, %d are counted, and %d are spare", seed, total, m.total(), spareBytes(m))
			}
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
	m := &memory{limit: 1 << 30}
	var b buffer
	const size = 1 << 18
	copied := 0
	for i := range size {
		before := b.data
		m.append(&b, []byte{'x'}, longRequests)
		m.shrink(&b)
		if i > 0 && &before[0] != &b.data[0] {
			copied += i
		}
	}
	if copied > 2*size {
		t.Errorf("%d bytes were copied for %d", copied, size)
	}
}
