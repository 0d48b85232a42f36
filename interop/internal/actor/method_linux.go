package actor

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"syscall"
	"time"
)

// A direction tells what a method may wait for.
type direction int

const (
	neither direction = iota
	receiving
	sending
	directions // their number
)

// A method is what a Call does with an open socket. execute returns the Value and the error of the Result.
type method struct {
	direction direction
	execute   func(*socket, Call) (string, error)
}

// These are the methods that several kinds of sockets share.
type (
	hasDeadline interface{ SetDeadline(time.Time) error }
	hasBuffers  interface {
		SetReadBuffer(int) error
		SetWriteBuffer(int) error
	}
)

var methods = map[string]method{
	"Close":            action(func(k io.Closer, _ int) error { return k.Close() }),
	"SetDeadline":      action(func(k hasDeadline, n int) error { return k.SetDeadline(deadline(n)) }),
	"SetReadDeadline":  action(func(k net.Conn, n int) error { return k.SetReadDeadline(deadline(n)) }),
	"SetWriteDeadline": action(func(k net.Conn, n int) error { return k.SetWriteDeadline(deadline(n)) }),
	"SetReadBuffer":    action(hasBuffers.SetReadBuffer),
	"SetWriteBuffer":   action(hasBuffers.SetWriteBuffer),

	// Listeners and TCP connections.
	"Accept":             {receiving, (*socket).accept},
	"Read":               {receiving, (*socket).read},
	"ReadAll":            {receiving, (*socket).readAll},
	"Peek":               {receiving, (*socket).peek},
	"Write":              writer(write),
	"WriteBuffers":       writer(writeBuffers),
	"ReadFromBytes":      writer(func(k *net.TCPConn, p []byte) (int64, error) { return k.ReadFrom(bytes.NewReader(p)) }),
	"SendFile":           writer(sendFile),
	"CloseRead":          action(func(k *net.TCPConn, _ int) error { return k.CloseRead() }),
	"CloseWrite":         action(func(k *net.TCPConn, _ int) error { return k.CloseWrite() }),
	"SetLinger":          action((*net.TCPConn).SetLinger),
	"SetNoDelay":         action(func(k *net.TCPConn, _ int) error { return k.SetNoDelay(true) }),
	"SetKeepAliveConfig": action(setKeepAlive),

	// Copies from one connection to another.
	"Copy":             copier(func(to, from *net.TCPConn) (int64, error) { return io.Copy(to, from) }),
	"CopyN":            copier(func(to, from *net.TCPConn) (int64, error) { return io.CopyN(to, from, 2000) }),
	"CopyByReadFrom":   copier(func(to, from *net.TCPConn) (int64, error) { return to.ReadFrom(from) }),
	"CopyToBuffered":   copier(func(to, from *net.TCPConn) (int64, error) { return io.Copy(bufio.NewWriter(to), from) }),
	"CopyFromBuffered": copier(func(to, from *net.TCPConn) (int64, error) { return io.Copy(to, bufio.NewReader(from)) }),

	// What happens to peers. These methods need the kernel.
	"Reset":  action(reset),
	"Deafen": action(deafen),
	"Forget": action(forget),

	// UDP sockets.
	"ReadDatagram":      {receiving, (*socket).readDatagram},
	"ReadFrom":          {receiving, (*socket).readFrom},
	"ReadMsg":           {receiving, (*socket).readMsg},
	"WriteDatagram":     {sending, (*socket).writeDatagram},
	"WriteTo":           {sending, (*socket).writeTo},
	"WriteMsg":          {sending, (*socket).writeMsg},
	"RequestPacketInfo": action(requestPacketInfo),
}

// action returns a method that does not wait, and has no value. f receives the socket and Call.N.
func action[Socket any](f func(Socket, int) error) method {
	return method{neither, func(k *socket, c Call) (string, error) { return "", f(k.Closer.(Socket), c.N) }}
}

func deadline(hours int) time.Time {
	if hours == 0 {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(hours) * time.Hour)
}

func setKeepAlive(conn *net.TCPConn, idleSeconds int) error {
	idle := time.Duration(idleSeconds) * time.Second
	return conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: idle, Interval: time.Second, Count: 1})
}

func reset(conn *net.TCPConn, _ int) error {
	_ = conn.SetLinger(0) // Close reports that the connection is closed already
	return conn.Close()
}

// deafen makes the kernel drop all further packets for a connection, by demanding a TTL that none has.
func deafen(conn *net.TCPConn, _ int) error {
	raw := must(conn.SyscallConn())
	_ = setOption(raw, syscall.SOL_IPV6, ipv6MinHopCount, 255) // fails on a socket of IPv4
	return setOption(raw, syscall.SOL_IP, syscall.IP_MINTTL, 255)
}

// forget closes a connection without sending anything, as a reboot does.
func forget(conn *net.TCPConn, _ int) error {
	_ = setOption(must(conn.SyscallConn()), syscall.SOL_TCP, tcpRepair, 1) // fails if the connection has ended
	return conn.Close()
}
