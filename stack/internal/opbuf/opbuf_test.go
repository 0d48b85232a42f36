package opbuf

import (
	"bytes"
	"io"
	"testing"
	"testing/iotest"

	"github.com/ringtail-net/ringtail/api"
)

// split returns the parts of s between the bars, some of which may be empty.
func split(s string) [][]byte { return bytes.Split([]byte(s), []byte("|")) }

func join(bufs [][]byte) string { return string(bytes.Join(bufs, []byte("|"))) }

func TestSinkFillsBuffersInOrder(t *testing.T) {
	bufs := split("|..||...|")
	w := NewSink(bufs)
	if n, err := w.Write([]byte("abc")); n != 3 || err != nil {
		t.Fatalf("Write returned %d, %v", n, err)
	}
	w.Advance(copy(w.Next(), "d"))
	if n, err := w.Write([]byte("ef")); n != 1 || err != io.ErrShortWrite {
		t.Errorf("a write of 2 bytes with room for 1 returned %d, %v", n, err)
	}
	if got := join(bufs); got != "|ab||cde|" || w.Len() != 5 || len(w.Next()) != 0 {
		t.Errorf("the buffers are %q, with %d bytes and room for %d", got, w.Len(), len(w.Next()))
	}
}

func TestSinkAllocatesOnceForAReadWithoutBuffers(t *testing.T) {
	for _, c := range []struct {
		name           string
		bufs           [][]byte
		max, available int
		allocations    int
		want           string
	}{
		{"all that is available", nil, 0, 4, 1, "abcd"},
		{"at most Max", nil, 3, 4, 1, "abc"},
		{"less than Max", nil, 100, 4, 1, "abcd"},
		{"nothing is available", nil, 100, 0, 0, ""},
		{"the read has buffers", split(".."), 0, 4, 0, "ab"},
	} {
		allocations := 0
		op := new(api.Op)
		op.Bufs, op.Max = c.bufs, c.max
		op.Alloc = func(_ *api.Op, n int) [][]byte {
			allocations++
			return [][]byte{make([]byte, n)}
		}
		w := SinkOf(op, c.available)
		if allocations > 0 {
			t.Errorf("%s: SinkOf has allocated before the first byte", c.name)
		}
		for _, b := range []byte("abcde") {
			w.Write([]byte{b})
		}
		if got := join(op.Bufs); got != c.want || w.Len() != len(c.want) || allocations != c.allocations {
			t.Errorf("%s: the op has %q (%d bytes) after %d allocations, want %q after %d", c.name, got, w.Len(), allocations, c.want, c.allocations)
		}
	}
}

func TestSourceIsAReader(t *testing.T) {
	for text, want := range map[string]string{"": "", "||": "", "abc": "abc", "|a||bcd|ef|": "abcdef"} {
		r := NewSource(split(text))
		if r.Len() != len(want) {
			t.Errorf("%q has %d bytes", text, r.Len())
		}
		if err := iotest.TestReader(&r, []byte(want)); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
	var zero Source
	if n, err := zero.Read(make([]byte, 1)); n != 0 || err != io.EOF || zero.AppendTo(nil) != nil {
		t.Errorf("the zero Source is not empty: Read returned %d, %v", n, err)
	}
}

func TestCopyOfASourceAdvancesAlone(t *testing.T) {
	const text = "|ab||cde|f"
	bufs := split(text)
	original := NewSource(bufs)
	r := original
	r.Advance(3)
	rest := r.AppendTo(split("x"))
	if join(rest) != "x|de|f" || string(r.Next()) != "de" || r.Len() != 3 || r.Buffers() != 2 {
		t.Fatalf("after 3 bytes the rest is %q, with %d bytes in %d buffers", join(rest[1:]), r.Len(), r.Buffers())
	}
	if &rest[1][0] != &bufs[3][1] {
		t.Error("AppendTo has copied the bytes")
	}
	if string(original.Next()) != "ab" || original.Len() != 6 || join(bufs) != text {
		t.Errorf("the original continues with %q, and the caller's buffers are %q", original.Next(), join(bufs))
	}
}
