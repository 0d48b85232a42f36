package offload

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// withoutVectors calls f with the vector instructions disabled.
func withoutVectors(f func()) {
	defer func(from int) { vectorFrom = from }(vectorFrom)
	vectorFrom = math.MaxInt
	f()
}

// checkVectors adds b by Add and AddCopy, with and without vector instructions. The eight bytes
// before b make the 64-bit sum as large as it can be, so that the next addition carries. In a
// checksum they mean zero.
func checkVectors(t *testing.T, dst, b []byte) {
	t.Helper()
	want := refSum(b)
	check := func(form string) {
		t.Helper()
		var empty, full Sum
		full.Add([]byte{255, 255, 255, 255, 255, 255, 255, 255})
		for _, s := range []Sum{empty, full} {
			added, copied := s, s
			added.Add(b)
			clear(dst)
			copied.AddCopy(dst, b)
			if added != copied {
				t.Fatalf("%d bytes, %s: Add %+v, AddCopy %+v", len(b), form, added, copied)
			}
			if got := added.Fold(); got != want && (s == empty || got%0xffff != want%0xffff) {
				t.Fatalf("%d bytes, %s, after %+v: %#04x, want %#04x", len(b), form, s, got, want)
			}
			if !bytes.Equal(dst[:len(b)], b) || len(bytes.TrimLeft(dst[len(b):], "\x00")) > 0 {
				t.Fatalf("%d bytes, %s: AddCopy wrote something else", len(b), form)
			}
		}
	}
	check("as here")
	withoutVectors(func() { check("without vectors") })
}

func TestSumVectorsMatchLoop(t *testing.T) {
	const longest = minVector + 160 // some iterations of each loop, with every remainder
	r := rand.New(rand.NewPCG(5, 6))
	data, copied := random(r, longest+32), make([]byte, longest+64)
	for n := range longest {
		for offset := 0; offset < 32; offset += testenv.Size(5, 1, 1) {
			checkVectors(t, copied[31-offset:][:n+8], data[offset:][:n])
		}
	}
	ones, zeros := bytes.Repeat([]byte{255}, 70000), make([]byte, 70000)
	copied = make([]byte, 70000)
	for range 30 {
		n := r.IntN(len(ones))
		checkVectors(t, copied, random(r, n))
		checkVectors(t, copied, ones[:n])
		checkVectors(t, copied, zeros[:n])
	}
}

func TestSumOddPieces(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	data, copied := random(r, 70000), make([]byte, 70000)
	var s Sum
	for at := 0; at < len(data); {
		n := min(1+2*r.IntN(800), len(data)-at)
		if r.IntN(2) == 0 {
			s.Add(data[at:][:n])
		} else {
			s.AddCopy(copied, data[at:][:n])
		}
		at += n
		if want := refSum(data[:at]); s.Fold() != want {
			t.Fatalf("%d bytes, the last %d of them at once: %#04x, want %#04x", at, n, s.Fold(), want)
		}
	}
}
