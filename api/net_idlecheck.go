package api

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// WithIdleCheck returns a dial function for a connection pool that checks its idle connections through
// SyscallConn, as the pools of go-sql-driver/mysql and go-redis do. Without the check, such a pool uses
// connections that the server has closed, and calls fail.
//
//	config.DialFunc = api.WithIdleCheck(host.Net().DialContext)
//
// If dial returns a [*Conn], the result has only the methods of [net.Conn] and [syscall.Conn]. Other
// connections are returned unchanged, and so is a Conn whose transport lacks [TCPInfo].
//
// There is still no file descriptor, so the [syscall.RawConn] never calls the function that is passed to
// it. Its Read returns nil if the connection is open in both directions and has no unread bytes, and an
// error otherwise. Its Control and Write fail with [errors.ErrUnsupported]. So do not use WithIdleCheck
// with a library that transfers data through SyscallConn.
func WithIdleCheck(
	dial func(ctx context.Context, network, address string) (net.Conn, error),
) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		c, ok := conn.(*Conn)
		if !ok || err != nil {
			return conn, err
		}
		if _, err := c.Option(TCPInfo{}); errors.Is(err, syscall.ENOPROTOOPT) {
			return c, nil
		}
		return &checkedConn{Conn: c}, nil
	}
}

// A checkedConn is a connection from WithIdleCheck. Its net.Conn is a *Conn.
type checkedConn struct{ net.Conn }

func (c *checkedConn) SyscallConn() (syscall.RawConn, error) { return idleCheck{c.Conn.(*Conn)}, nil }

// An idleCheck is the syscall.RawConn of a checkedConn.
type idleCheck struct{ conn *Conn }

var (
	errNotEstablished = errors.New("the peer has closed the idle connection, or it has failed")
	errUnreadBytes    = errors.New("the idle connection has unread bytes")
)

func (idleCheck) Control(func(fd uintptr)) error    { return errors.ErrUnsupported }
func (idleCheck) Write(func(fd uintptr) bool) error { return errors.ErrUnsupported }

// Read reports unread bytes too. They may be a server's last error message, or an invalidation for
// go-redis's cache, which would serve stale values if the connection seemed quiet.
func (i idleCheck) Read(func(fd uintptr) bool) error {
	c := i.conn
	o, err := c.Option(TCPInfo{})
	if err != nil {
		return err
	}
	switch info := o.(TCPInfo); {
	case info.State != "ESTABLISHED":
		err = errNotEstablished
	case info.BytesReceived > c.bytesRead.Load():
		err = errUnreadBytes
	}
	return c.fail("raw-read", "", err)
}
