package wrap

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// ErrBehind ends a capture whose reader is too slow.
var ErrBehind = errors.New("wrap: the reader of the capture is too slow")

// spoolSize is how many bytes may wait for the reader of a pipe, beside as many that are being written.
const spoolSize = 8 << 20

// spoolWait is how long Close waits for the reader of a pipe.
const spoolWait = time.Second

// OpenPcap opens the destination of a capture: a file, which it creates or empties, a FIFO, or the
// standard output if path is "-".
//
// Writing to it does not wait for a reader. Unless the destination is a regular file, up to 8 MiB
// wait in memory, beside as much that is being written. A goroutine writes them until Close. If the
// reader is further behind, the capture ends with ErrBehind. If the reader goes away, the capture
// ends and the program continues. Close waits up to one second for the reader to take the rest, and
// returns ErrBehind if it does not.
//
// Opening a FIFO waits until it has a reader.
func OpenPcap(path string) (io.WriteCloser, error) {
	file, err := openPath(path)
	if err != nil {
		return nil, fmt.Errorf("open the capture: %w", err)
	}
	if st, err := file.Stat(); err == nil && st.Mode().IsRegular() {
		return file, nil
	}
	return newSpool(file), nil
}

func openPath(path string) (*os.File, error) {
	if path == "-" {
		return openStdout()
	}
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o666)
}

// A spool is a writer that never blocks.
type spool struct {
	w    io.WriteCloser
	wake chan struct{} // buffered, for one signal
	done chan struct{} // closed when the goroutine has ended

	mu     sync.Mutex // guards the following
	buf    []byte
	err    error
	closed bool
}

func newSpool(w io.WriteCloser) *spool {
	s := &spool{w: w, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go s.run()
	return s
}

func (s *spool) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.err != nil:
		return 0, s.err
	case s.closed:
		return 0, os.ErrClosed
	case len(s.buf)+len(p) > spoolSize:
		s.err = ErrBehind
		return 0, s.err
	}
	s.buf = append(s.buf, p...)
	s.signal()
	return len(p), nil
}

func (s *spool) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// run writes the buffer until Close, or until the first error.
func (s *spool) run() {
	defer close(s.done)
	var out []byte
	for {
		s.mu.Lock()
		out, s.buf = s.buf, out[:0]
		end := s.closed && len(out) == 0
		s.mu.Unlock()
		switch {
		case end:
			return
		case len(out) == 0:
			<-s.wake
		default:
			if _, err := s.w.Write(out); err != nil {
				s.fail(err)
				return
			}
		}
	}
}

func (s *spool) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
	}
	s.buf = nil
}

// Close waits up to spoolWait until everything is written, and closes the underlying writer.
func (s *spool) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	s.signal()
	s.mu.Unlock()
	select {
	case <-s.done:
	case <-time.After(spoolWait): // closing w ends its Write, except on a blocking standard output
		select {
		case <-s.done: // a moment ago
		default:
			s.fail(ErrBehind)
		}
	}
	err := s.w.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.err, err)
}
