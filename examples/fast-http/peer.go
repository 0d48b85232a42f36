package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// A peer is the net.Conn of a RequestCtx. It holds only copies and does no I/O, because a handler
// that has timed out may use it at any time, even after the connection has closed.
type peer struct {
	local, remote netip.AddrPort
	tls           *tls.ConnectionState // nil without TLS
}

func (p *peer) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(p.local) }
func (p *peer) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(p.remote) }

func (*peer) Read([]byte) (int, error)         { return 0, unsupported("Conn.Read") }
func (*peer) Write([]byte) (int, error)        { return 0, unsupported("EarlyHints or Conn.Write") }
func (*peer) Close() error                     { return unsupported("Conn.Close") }
func (*peer) SetDeadline(time.Time) error      { return unsupported("SetDeadline") }
func (*peer) SetReadDeadline(time.Time) error  { return unsupported("SetReadDeadline") }
func (*peer) SetWriteDeadline(time.Time) error { return unsupported("SetWriteDeadline") }

func unsupported(feature string) error {
	return fmt.Errorf("%w: %s needs a fasthttp.Server", errors.ErrUnsupported, feature)
}
