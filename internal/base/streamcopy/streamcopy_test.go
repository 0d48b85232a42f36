package streamcopy

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/iotest"
)

// A source returns its data in chunks, one after another, and records the size of each read's buffer.
type source struct {
	data    []byte
	chunks  []int
	buffers []int
}

func (s *source) Read(p []byte) (int, error) {
	s.buffers = append(s.buffers, len(p))
	if len(s.chunks) == 0 {
		return 0, io.EOF
	}
	n := copy(p, s.data[:s.chunks[0]])
	s.data, s.chunks[0] = s.data[n:], s.chunks[0]-n
	if s.chunks[0] == 0 {
		s.chunks = s.chunks[1:]
	}
	return n, nil
}

func TestBufferSizes(t *testing.T) {
	const small, record, large = waitSize, recordSize, largeSize
	data := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(data)
	for name, c := range map[string]struct{ chunks, buffers []int }{ // the last read is the one that would wait
		"short messages": {[]int{1, 0, 3000}, []int{small, small, small, small}},
		"a page":         {[]int{4096}, []int{small, large, small}},
		"64 KiB":         {[]int{64 << 10}, []int{small, large, small}},
		"a download":     {[]int{200_000}, []int{small, large, large, large, small}},
		"a few records":  {[]int{tlsRecord, tlsRecord}, []int{small, large, small, large, small}},
		"records of a download": {
			[]int{bulkBytes, tlsRecord, tlsRecord, 9000},
			[]int{small, large, large, large, large, small, large, record, record, small},
		},
	} {
		s := &source{data: data, chunks: c.chunks}
		var got bytes.Buffer
		n, err := Copy(&got, s)
		if want := data[:len(data)-len(s.data)]; err != nil || n != int64(len(want)) || !bytes.Equal(got.Bytes(), want) || len(s.chunks) > 0 {
			t.Errorf("%s: copied %d of %d bytes, %v", name, n, len(want), err)
		}
		if !slices.Equal(s.buffers, c.buffers) {
			t.Errorf("%s: the buffers are %v, want %v", name, s.buffers, c.buffers)
		}
	}
}

type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 1, w.err }

func TestErrors(t *testing.T) {
	failed := errors.New("failed")
	r := iotest.DataErrReader(io.MultiReader(bytes.NewBufferString("last"), iotest.ErrReader(failed)))
	if n, err := Copy(io.Discard, r); n != 4 || err != failed {
		t.Errorf("data with an error: %d, %v", n, err)
	}
	if n, err := Copy(failingWriter{io.EOF}, bytes.NewBufferString("data")); n != 1 || err != io.EOF {
		t.Errorf("a failed write: %d, %v", n, err)
	}
}
