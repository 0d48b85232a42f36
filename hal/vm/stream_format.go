package vm

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/ringtail-net/ringtail/hal/internal/blocking"
)

const (
	lengthLen = 4         // of the length before each frame
	chunk     = 128 << 10 // about how many bytes one system call reads or writes; more than the longest frame
)

var errTooLong = errors.New("vm: a frame is too long")

// encode appends frames to b, each behind its length, until b has a chunk. It returns the frames that are left.
func encode(b []byte, frames [][]byte) (_ []byte, left [][]byte) {
	for ; len(frames) > 0 && len(b) < chunk; frames = frames[1:] {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(frames[0]))), frames[0]...)
	}
	return b, frames
}

// A decoder splits a stream into frames.
type decoder struct {
	r      io.Reader
	buf    []byte
	rest   []byte // the part of buf that was read and not yet returned
	frames [][]byte
}

// reset begins another stream.
func (d *decoder) reset(r io.Reader) {
	if d.r, d.rest = r, nil; d.buf == nil {
		d.buf = make([]byte, chunk)
	}
}

// next returns at least one frame, or else errTooLong or the reader's error. The frames are valid until the next call.
func (d *decoder) next() ([][]byte, error) {
	for d.frames = d.frames[:0]; ; {
		tooLong := false
		for len(d.rest) >= lengthLen {
			size := binary.BigEndian.Uint32(d.rest)
			if tooLong = size > blocking.MaxReceived; tooLong || len(d.rest) < lengthLen+int(size) {
				break
			}
			d.frames, d.rest = append(d.frames, d.rest[lengthLen:][:size]), d.rest[lengthLen+size:]
		}
		if len(d.frames) > 0 {
			return d.frames, nil
		}
		if tooLong {
			return nil, errTooLong
		}
		have := copy(d.buf, d.rest)
		n, err := d.r.Read(d.buf[have:])
		if d.rest = d.buf[:have+n]; n == 0 && err != nil {
			return nil, err
		}
	}
}
