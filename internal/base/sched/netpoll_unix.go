//go:build unix

package sched

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// maxNetpoll ends a wait beside another goroutine that keeps yielding, and so keeps the P busy.
// Without that limit, two pollers on one P would take turns at being deaf for 10 ms.
const maxNetpoll = 20 * time.Microsecond

// A netpoller makes the runtime check the program's kernel sockets. The runtime does that only on a
// P that has nothing to run, or else every 10 to 20 ms. So the caller parks on a pipe that is
// already readable, and the check that resumes it also finds the sockets. It is not safe for
// concurrent use.
type netpoller struct {
	r, w   *os.File
	conn   syscall.RawConn    // of r; nil while the pipe is closed
	signal func(uintptr) bool // fill, as a value that is made once
	buffer [1]byte
	unread int // the bytes in the pipe
}

func (n *netpoller) open() error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	conn, err := r.SyscallConn()
	if err != nil {
		return errors.Join(err, r.Close(), w.Close())
	}
	*n = netpoller{r: r, w: w, conn: conn, signal: n.fill}
	return nil
}

func (n *netpoller) close() {
	n.r.Close()
	n.w.Close()
	*n = netpoller{}
}

// wait parks the caller until the runtime has checked its descriptors, or for maxNetpoll. It
// returns false if the caller has not parked.
func (n *netpoller) wait() (hasParked bool) {
	if n.conn == nil || n.r.SetReadDeadline(time.Now().Add(maxNetpoll)) != nil {
		return false
	}
	_ = n.conn.Read(n.signal) // fails at the deadline
	if n.unread == 0 {
		return false
	}
	_ = n.r.SetReadDeadline(time.Time{})
	_, _ = n.r.Read(n.buffer[:]) // the pipe is open, and holds a byte
	n.unread = 0
	return true
}

// fill is called by conn.Read before it parks, and again once the runtime has found the pipe
// readable. An earlier write would be useless, because conn.Read first forgets all earlier events.
func (n *netpoller) fill(uintptr) (done bool) {
	if n.unread > 0 {
		return true
	}
	n.unread, _ = n.w.Write(n.buffer[:])
	return n.unread == 0
}
