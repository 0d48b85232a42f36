package pcapng

import (
	"encoding/binary"
	"io"
	"strings"
	"sync"
	"time"
)

// flushAt is how many bytes a Writer buffers before it writes them.
const flushAt = 64 << 10

// A Writer writes a capture. Several goroutines may call its methods. After the first error of the
// underlying stream it writes nothing more, and every call returns that error.
type Writer struct {
	//lint:ignore U1000 other packages use it through friend.Of
	writerLink

	mu         sync.Mutex // guards the following
	w          io.Writer
	buf        []byte // whole blocks only
	interfaces int
	err        error
	blocked    *time.Timer // runs during each write to w; nil before WarnIfBlocked
}

// NewWriter starts a capture, which contains the name of the program. Nothing is written before the
// first Flush, or before 64 KiB are buffered. Only [Writer.Close] closes w.
//
// It writes whole blocks only, so the reader of a pipe always has a valid capture.
func NewWriter(w io.Writer, application string) *Writer {
	cw := &Writer{w: w}
	b := cw.begin(blockSection)
	b = le.AppendUint32(b, byteOrderMagic)
	b = le.AppendUint16(b, 1) // version 1.0
	b = le.AppendUint16(b, 0)
	b = le.AppendUint64(b, ^uint64(0)) // the section's length is unknown
	if application != "" {
		b = endOptions(appendOption(b, optApplication, application))
	}
	cw.end(b)
	return cw
}

// AddInterface declares an interface and returns its number, for the packets.
func (w *Writer) AddInterface(i Interface) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := w.begin(blockInterface)
	b = le.AppendUint16(b, linkEthernet)
	b = le.AppendUint16(b, 0)
	b = le.AppendUint32(b, uint32(i.SnapLen))
	if i.Name != "" {
		b = appendOption(b, optName, i.Name)
	}
	if i.Description != "" {
		b = appendOption(b, optDescription, i.Description)
	}
	b = appendOption(b, optResolution, string([]byte{nanoseconds}))
	w.end(endOptions(b))
	w.interfaces++
	return w.interfaces - 1
}

// Write adds a packet. It copies Data and Comments.
func (w *Writer) Write(p Packet) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	at := uint64(p.Time.UnixNano())
	b := w.begin(blockPacket)
	b = le.AppendUint32(b, uint32(p.Interface))
	b = le.AppendUint32(b, uint32(at>>32))
	b = le.AppendUint32(b, uint32(at))
	b = le.AppendUint32(b, uint32(len(p.Data)))
	b = le.AppendUint32(b, uint32(max(p.Len, len(p.Data))))
	b = pad(append(b, p.Data...))
	if p.Dir != Unknown {
		b = le.AppendUint16(b, optFlags)
		b = le.AppendUint16(b, 4)
		b = le.AppendUint32(b, uint32(p.Dir))
	}
	for _, c := range p.Comments {
		b = appendOption(b, optComment, c)
	}
	if p.Dir != Unknown || len(p.Comments) > 0 {
		b = endOptions(b)
	}
	w.end(b)
	if len(w.buf) >= flushAt {
		w.flush()
	}
	return w.err
}

// Flush writes the buffer.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flush()
	return w.err
}

// Close writes the buffer, and closes the underlying stream if it is an [io.Closer]. It returns the
// first error of the capture. Call it once, after all packets.
func (w *Writer) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flush()
	if c, ok := w.w.(io.Closer); ok {
		if err := c.Close(); w.err == nil {
			w.err = err
		}
	}
	return w.err
}

// Err returns the error that has ended the capture, or nil.
func (w *Writer) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

func (w *Writer) flush() {
	if w.err == nil && len(w.buf) > 0 {
		w.err = w.writeStream(w.buf)
	}
	w.buf = w.buf[:0]
}

// le is the byte order of all captures, on every machine.
var le = binary.LittleEndian

// begin starts a block at the end of the buffer. end fills in its length.
func (w *Writer) begin(typ uint32) []byte {
	b := le.AppendUint32(w.buf, typ)
	return le.AppendUint32(b, 0)
}

// end finishes the block that starts at the end of w.buf.
func (w *Writer) end(b []byte) {
	start := len(w.buf)
	size := uint32(len(b) - start + 4)
	le.PutUint32(b[start+4:], size)
	w.buf = le.AppendUint32(b, size)
}

// appendOption appends an option, truncated to the longest that the format allows.
func appendOption(b []byte, code uint16, value string) []byte {
	if len(value) > 0xffff {
		value = strings.ToValidUTF8(value[:0xffff], "")
	}
	b = le.AppendUint16(b, code)
	b = le.AppendUint16(b, uint16(len(value)))
	return pad(append(b, value...))
}

func endOptions(b []byte) []byte { return le.AppendUint32(b, optEnd) }

// pad appends zeros up to a multiple of four bytes. Each block has such a length, so the length of
// the buffer can be used.
func pad(b []byte) []byte {
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return b
}
