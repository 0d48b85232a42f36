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

// An output keeps its bytes in order, predicts its growth, and has less than two pieces to spare.
func TestOutput(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	source := rand.NewChaCha8([32]byte{})
	m := &memory{limit: 1 << 30}
	var o output
	var want bytes.Buffer
	for range 2000 {
		n := random.IntN(4 << random.IntN(17))
		if random.IntN(3) == 0 {
			p := make([]byte, n)
			source.Read(p)
			want.Write(p)
			predicted := o.counted() + o.growth(n)
			o.append(m, p)
			if o.counted() != predicted {
				t.Fatalf("the capacity is %d after a write of %d bytes, want %d", o.counted(), n, predicted)
			}
		} else {
			n = min(16*n, o.first.len())
			if !bytes.Equal(o.first.bytes()[:n], want.Next(n)) {
				t.Fatal("the bytes are wrong")
			}
			o.drop(m, n)
		}
		if o.len() != want.Len() || o.counted() != m.total() || o.counted() >= o.len()+2*bulkBytes {
			t.Fatalf("the output has %d of %d bytes, its capacity is %d, and %d are counted", o.len(), want.Len(), o.counted(), m.total())
		}
	}
}

// No push would release the buffer that a panic has emptied.
func TestTruncatedOutputHoldsNoMemory(t *testing.T) {
	m := &memory{limit: 1 << 30}
	var o output
	o.append(m, make([]byte, 2*bulkBytes))
	o.truncate(m, 0)
	if m.total() != 0 {
		t.Errorf("%d bytes are counted", m.total())
	}
}

// A crowd may release a little more than the spare buffers can hold. Only the excess is garbage then,
// and the sizes that are no longer used go first.
func TestSparesKeepTheSizeInUse(t *testing.T) {
	const size, fitting = 1 << 10, 8
	m := &memory{limit: 8 * fitting * size}
	m.release(&buffer{data: make([]byte, 0, 4*size)})
	for range fitting + 1 {
		m.release(&buffer{data: make([]byte, 0, size)})
	}
	if n := len(m.spare[10]); n != fitting || spareBytes(m) != fitting*size || m.spareBytes != fitting*size {
		t.Errorf("%d buffers of that size are spare, and %d bytes in all", n, spareBytes(m))
	}
}
