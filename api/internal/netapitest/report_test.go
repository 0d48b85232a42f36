package netapitest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A run is the body of a row in one testbed, with the results that it recorded.
type run struct {
	testing.TB
	testbed
	hasDeadlines bool              // sockets get a deadline, so that no call waits for ever
	names        map[string]string // of addresses, by their text
	notes        []note
	want         []note // what notes must be at the end
}

// A note is a call and what it returned.
type note struct{ call, result string }

func (r *run) note(call, result string) { r.notes = append(r.notes, note{call, result}) }

func (r *run) err(call string, err error) { r.note(call, r.describe(err)) }

// n records a count and an error.
func (r *run) n(call string, n int64, err error) {
	r.note(call, fmt.Sprintf("%d, %s", n, r.describe(err)))
}

// some records a count and an error. Any count between 0 and all is recorded as "some".
func (r *run) some(call string, n, all int, err error) {
	text := fmt.Sprint(n)
	if 0 < n && n < all {
		text = "some"
	}
	r.note(call, text+", "+r.describe(err))
}

// call sets the name that replaces an address in the results, and returns the address.
func (r *run) call(a net.Addr, name string) net.Addr {
	r.names[a.String()] = name
	return a
}

// address returns the name of an address in the results.
func (r *run) address(a net.Addr) string {
	if a == nil {
		return "nil"
	}
	if name, ok := r.names[a.String()]; ok {
		return name
	}
	return a.String()
}

// sentinels are the errors that are recognised, by errors.Is.
var sentinels = []struct {
	err  error
	name string
}{
	{net.ErrClosed, "net.ErrClosed"}, {net.ErrWriteToConnected, "net.ErrWriteToConnected"},
	{context.Canceled, "context.Canceled"}, {io.ErrShortWrite, "io.ErrShortWrite"}, {io.ErrUnexpectedEOF, "io.ErrUnexpectedEOF"},
	{errOwn, "the caller's own error"},
	{syscall.EACCES, "EACCES"}, {syscall.EADDRINUSE, "EADDRINUSE"}, {syscall.EADDRNOTAVAIL, "EADDRNOTAVAIL"},
	{syscall.EAFNOSUPPORT, "EAFNOSUPPORT"}, {syscall.ECONNABORTED, "ECONNABORTED"}, {syscall.ECONNREFUSED, "ECONNREFUSED"},
	{syscall.ECONNRESET, "ECONNRESET"}, {syscall.EDESTADDRREQ, "EDESTADDRREQ"}, {syscall.EHOSTUNREACH, "EHOSTUNREACH"},
	{syscall.EINVAL, "EINVAL"}, {syscall.EISCONN, "EISCONN"}, {syscall.EMSGSIZE, "EMSGSIZE"}, {syscall.ENETUNREACH, "ENETUNREACH"},
	{syscall.ENOTCONN, "ENOTCONN"}, {syscall.EPIPE, "EPIPE"}, {syscall.ETIMEDOUT, "ETIMEDOUT"},
}

// errOwn is an error from the caller's own code. No socket returns its number.
var errOwn = fmt.Errorf("own: %w", syscall.EBADF)

// describe returns an error as text: its structure, with names instead of addresses and
// numbers, and the results of its methods Timeout and Temporary.
func (r *run) describe(err error) string {
	switch err {
	case nil:
		return "ok"
	case io.EOF:
		return "EOF"
	}
	text := r.structure(err)
	var e net.Error
	if !errors.As(err, &e) {
		return text
	}
	if e.Timeout() {
		text += " (timeout)"
	}
	if t, ok := e.(interface{ Temporary() bool }); ok && t.Temporary() != e.Timeout() {
		text += " (temporary)"
	}
	return text
}

func (r *run) structure(err error) string {
	switch e := err.(type) {
	case *net.OpError:
		from := ""
		if e.Source != nil {
			from = r.address(e.Source) + "->"
		}
		return fmt.Sprintf("%s %s %s%s: %s", e.Op, e.Net, from, r.address(e.Addr), r.structure(e.Err))
	case *os.SyscallError:
		return e.Syscall + ": " + r.structure(e.Err)
	case *net.AddrError, *net.DNSError:
		return strings.TrimPrefix(fmt.Sprintf("%T", e), "*")
	}
	var is []string
	for _, s := range sentinels {
		if errors.Is(err, s.err) {
			is = append(is, s.name)
		}
	}
	// Errors of deadlines and of contexts. An error of a dial may match both.
	switch late, over := errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded); {
	case over:
		is = append(is, "os.ErrDeadlineExceeded")
	case late:
		is = append(is, "context.DeadlineExceeded")
	}
	if len(is) == 0 {
		return fmt.Sprintf("%q", err.Error())
	}
	return strings.Join(is, " and ")
}

// Connections and sockets, which are closed at the end of the run.

func at(a netip.Addr, port uint16) string { return netip.AddrPortFrom(a, port).String() }

// setDeadlines sets deadlines, so that no call waits for ever.
func (r *run) setDeadlines(ends ...deadliner) {
	for _, e := range ends {
		if r.hasDeadlines {
			must(e.SetDeadline(time.Now().Add(testenv.Patience)))
		}
	}
}

func (r *run) listener() net.Listener { return r.listen(r.far, r.farAddr) }

// nearListener returns a listener at the near end, for rows about calls of listeners.
func (r *run) nearListener() net.Listener { return r.listen(r.near, r.nearAddr) }

func (r *run) listen(f netAPI, addr netip.Addr) net.Listener {
	r.Helper()
	ln := must1(f.listen("tcp", at(addr, 0), 0))
	r.Cleanup(func() { ln.Close() })
	r.setDeadlines(ln.(deadliner))
	r.call(ln.Addr(), "listener")
	return ln
}

// pair returns both ends of a connection that the near end dialled.
func (r *run) pair() (near, far net.Conn) { return r.pairWith(dialOptions{}) }

func (r *run) pairWith(d dialOptions) (near, far net.Conn) {
	r.Helper()
	ln := r.listener()
	near = must1(r.near.dial(ctx, d, "tcp", ln.Addr().String()))
	far = must1(ln.Accept())
	r.Cleanup(func() { near.Close(); far.Close() })
	r.setDeadlines(near, far)
	r.call(near.LocalAddr(), "near")
	r.call(near.RemoteAddr(), "far")
	return near, far
}

// sockets returns two datagram sockets that are not connected.
func (r *run) sockets() (near, far net.PacketConn) {
	r.Helper()
	near = must1(r.near.listenPacket("udp", at(r.nearAddr, 0)))
	far = must1(r.far.listenPacket("udp", at(r.farAddr, 0)))
	r.Cleanup(func() { near.Close(); far.Close() })
	r.setDeadlines(near, far)
	r.call(near.LocalAddr(), "near")
	r.call(far.LocalAddr(), "far")
	return near, far
}

// connected returns a datagram socket that is connected to another one.
func (r *run) connected() (near net.Conn, far net.PacketConn) {
	r.Helper()
	far = must1(r.far.listenPacket("udp", at(r.farAddr, 0)))
	near = must1(r.near.dial(ctx, dialOptions{}, "udp", far.LocalAddr().String()))
	r.Cleanup(func() { near.Close(); far.Close() })
	r.setDeadlines(near, far)
	r.call(near.LocalAddr(), "near")
	r.call(far.LocalAddr(), "far")
	return near, far
}

// read records a read of up to four bytes.
func (r *run) read(c net.Conn, call string) {
	n, err := c.Read(make([]byte, 4))
	r.n(call, int64(n), err)
}

// write records a write of one byte.
func (r *run) write(c net.Conn, call string) {
	n, err := c.Write([]byte("x"))
	r.n(call, int64(n), err)
}

// shortWait is long enough for an event to arrive, most of the time. A call that has not returned
// after it counts as waiting.
const shortWait = 50 * time.Millisecond

// limit returns how long the next call may take. Only one that the row expects to wait has a short
// limit, because on a busy machine a goroutine may sleep that long before its call.
func (r *run) limit() time.Duration {
	if i := len(r.notes); i < len(r.want) && r.want[i].result == "waits" {
		return shortWait
	}
	return testenv.Patience
}

// state records what a read, a write and a close of a connection return now.
func (r *run) state(c net.Conn) {
	must(c.SetDeadline(time.Time{}))
	must(c.SetReadDeadline(time.Now().Add(r.limit())))
	n, err := c.Read(make([]byte, 4))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		r.note("then Read", "waits")
	} else {
		r.n("then Read", int64(n), err)
	}
	r.write(c, "then Write")
	r.err("then Close", c.Close())
}

func reset(c net.Conn) {
	must(c.(interface{ SetLinger(int) error }).SetLinger(0))
	must(c.Close())
}

// during runs f while what waits in another goroutine. Most likely what waits already when f
// runs; otherwise the result must be the same.
func during(what, f func()) {
	var wg sync.WaitGroup
	wg.Go(what)
	time.Sleep(5 * time.Millisecond)
	f()
	wg.Wait()
}
