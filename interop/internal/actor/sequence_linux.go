package actor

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
	"sync/atomic"
	"syscall"
)

// A sequence owns the sockets that its calls have opened.
type sequence struct {
	ctx     context.Context // done when the sequence ends
	end     context.CancelFunc
	sockets sync.Map // from a name to a *socket
}

func newSequence() *sequence {
	s := new(sequence)
	s.ctx, s.end = context.WithCancel(context.Background())
	return s
}

// A socket is a listener, a connection or a UDP socket.
type socket struct {
	io.Closer
	sequence *sequence
	busy     [directions]atomic.Bool

	// These are positions in the pattern. Each belongs to the call that has made its direction busy.
	received, sent int64
}

func (s *sequence) socket(name string) *socket {
	found, _ := s.sockets.Load(name)
	k, _ := found.(*socket)
	return k
}

func (s *sequence) execute(c Call) Result {
	value, err := s.call(c)
	if err != nil {
		return Result{Value: value, Class: classOf(err), Text: err.Error()}
	}
	return Result{Value: value}
}

func (s *sequence) call(c Call) (string, error) {
	switch c.Method {
	case Ping:
		return "", nil
	case End:
		s.end()
		return "", nil
	case "Listen", "ListenPacket", "Dial":
		opened, err := s.open(c)
		if err != nil {
			return "", err
		}
		return s.adopt(c.Socket, opened), nil
	}
	k := s.socket(c.Socket)
	if k == nil {
		return "no socket", nil
	}
	m := methods[c.Method]
	if m.direction != neither {
		// Package net does not define which of two waiting readers or writers comes first.
		if k.busy[m.direction].Swap(true) {
			return "busy", nil
		}
		defer k.busy[m.direction].Store(false)
	}
	return m.execute(k, c)
}

func (s *sequence) open(c Call) (io.Closer, error) {
	var config net.ListenConfig
	if c.ReusePort {
		config.Control = reusePort
	}
	switch c.Method {
	case "Listen":
		return config.Listen(s.ctx, c.Network, c.Address)
	case "ListenPacket":
		return config.ListenPacket(s.ctx, c.Network, c.Address)
	}
	dialer := net.Dialer{Control: config.Control}
	switch {
	case c.Local == "":
	case c.Network == "tcp":
		dialer.LocalAddr = must(net.ResolveTCPAddr("tcp", c.Local))
	default:
		dialer.LocalAddr = must(net.ResolveUDPAddr("udp", c.Local))
	}
	return dialer.DialContext(s.ctx, c.Network, c.Address)
}

func reusePort(_, _ string, raw syscall.RawConn) error {
	if err := setOption(raw, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return setOption(raw, syscall.SOL_SOCKET, soReusePort, 1)
}

// Package syscall lacks the names of these options.
const (
	soReusePort     = 15
	tcpRepair       = 19
	ipv6MinHopCount = 73
)

func setOption(raw syscall.RawConn, level, name, value int) error {
	var err error
	controlErr := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), level, name, value) })
	return errors.Join(controlErr, err)
}

// adopt gives a name to a new socket, and returns the socket's addresses.
func (s *sequence) adopt(name string, opened io.Closer) string {
	s.sockets.Store(name, &socket{Closer: opened, sequence: s})
	context.AfterFunc(s.ctx, func() {
		if conn, ok := opened.(*net.TCPConn); ok {
			_ = conn.SetLinger(0) // so that nothing of the connection remains on its port
		}
		_ = opened.Close()
	})
	if listener, ok := opened.(net.Listener); ok {
		return addressText(listener.Addr())
	}
	conn := opened.(net.Conn)
	if conn.RemoteAddr() == nil {
		return addressText(conn.LocalAddr())
	}
	return addressText(conn.LocalAddr()) + " " + addressText(conn.RemoteAddr())
}

// addressText is like a.String, but shows whether an IPv4 address is mapped to IPv6.
func addressText(a net.Addr) string {
	return a.(interface{ AddrPort() netip.AddrPort }).AddrPort().String()
}

var sentinels = []error{
	io.EOF, net.ErrClosed, net.ErrWriteToConnected, os.ErrDeadlineExceeded, context.DeadlineExceeded, context.Canceled,
}

// classOf returns what a program can find out about an error without reading its text.
func classOf(err error) string {
	var class []string
	for _, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			class = append(class, sentinel.Error())
		}
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		class = append(class, errno.Error())
	}
	if e, ok := err.(net.Error); ok && e.Timeout() {
		class = append(class, "Timeout")
	}
	if e, ok := err.(interface{ Temporary() bool }); ok && e.Temporary() {
		class = append(class, "Temporary")
	}
	if len(class) == 0 {
		return "other error"
	}
	return strings.Join(class, ", ")
}

// must panics at an error that is a bug of the test.
func must[T any](value T, err error) T {
	if err != nil {
		panic(fmt.Sprint("actor: ", err))
	}
	return value
}
