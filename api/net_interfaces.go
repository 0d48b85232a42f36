package api

import "net"

// A program that needs more than the methods of net.Conn often uses a type assertion to
// *net.TCPConn, which fails on a host of package stack. It can assert the interfaces below instead,
// which both *net.TCPConn and [*Conn] implement.

// HalfCloser shuts down one direction of a TCP connection.
type HalfCloser interface {
	CloseRead() error
	CloseWrite() error
}

// TCPOptions has the options of a TCP connection. See the methods of [Conn].
type TCPOptions interface {
	SetNoDelay(on bool) error
	SetLinger(sec int) error
	SetKeepAlive(on bool) error
	SetKeepAliveConfig(config net.KeepAliveConfig) error
}

// BufferOptions sets the sizes of a connection's buffers, in bytes. Datagram sockets have it too.
type BufferOptions interface {
	SetReadBuffer(bytes int) error
	SetWriteBuffer(bytes int) error
}

// OptionSetter sets any other [Option], such as [UserTimeout]. Connections of package net do not
// implement it. For those, use [Dialer].Options or [ListenConfig].Options, which work on every
// transport.
type OptionSetter interface {
	SetOption(o Option) error
	Option(o Option) (Option, error)
}

var (
	_, _ HalfCloser    = (*Conn)(nil), (*net.TCPConn)(nil)
	_, _ TCPOptions    = (*Conn)(nil), (*net.TCPConn)(nil)
	_, _ BufferOptions = (*Conn)(nil), (*net.TCPConn)(nil)
	_, _ OptionSetter  = (*Conn)(nil), (*PacketConn)(nil)
)
