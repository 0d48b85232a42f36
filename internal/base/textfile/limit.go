package textfile

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
)

// Read returns all bytes of Limit(r, limit).
func Read(r io.Reader, limit int64) ([]byte, error) {
	r, err := Limit(r, limit)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// Limit returns a reader of r that fails after limit bytes, a multiple of 1 MiB. Limit itself fails
// if r is a longer file, or begins like a binary one: a capture, a program, /dev/zero.
func Limit(r io.Reader, limit int64) (io.Reader, error) {
	want := fmt.Sprintf("want a text in UTF-8 of at most %d MiB", limit>>20)
	tooLong := fmt.Errorf("the file is too large: %s", want)
	if f, ok := r.(fs.File); ok {
		if info, err := f.Stat(); err == nil && info.Size() > limit {
			return nil, tooLong
		}
	}
	head, err := io.ReadAll(io.LimitReader(r, headLen))
	if err != nil {
		return nil, err
	}
	if _, err := UTF8(head); err != ErrUTF16 && bytes.Contains(head, []byte{0}) {
		return nil, fmt.Errorf("the file is binary: %s", want)
	}
	if len(head) < headLen { // a terminal reports its end only once
		return bytes.NewReader(head), nil
	}
	return &limited{io.MultiReader(bytes.NewReader(head), r), limit, tooLong}, nil
}

// headLen is how many bytes of a file must not be zero. Later ones may be, as in a file that a
// crash has damaged.
const headLen = 16

type limited struct {
	r       io.Reader
	left    int64
	tooLong error
}

func (l *limited) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if l.left -= int64(n); l.left < 0 {
		return 0, l.tooLong
	}
	return n, err
}
