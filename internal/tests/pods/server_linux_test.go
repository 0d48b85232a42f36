//go:build pods

package pods

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/base/cbpf"
)

// serverArgument makes the test binary run the server of TestKernelDecides.
const serverArgument = "server"

// A response answers one request, which is a line on a connection, or a datagram.
type response struct {
	Peer netip.AddrPort // the client, as the program sees it
	By   outcome        // who carries the connection
}

// A status answers a command to the server.
type status struct {
	Error    string
	Received uint64          // the TCP segments that the host has received
	TakesTCP bool            // the host takes new connections
	Counters json.RawMessage // of the host
	Senders  []netip.Addr    // of all datagrams that the program has received
}

// A server listens on port 80, and obeys the commands on its standard input.
type server struct {
	host         *ringtail.Host // nil on the kernel's own sockets
	listen       func(network, address string) (net.Listener, error)
	listenPacket func(network, address string) (net.PacketConn, error)

	mu      sync.Mutex
	senders []netip.Addr
}

// runServer serves on the host that the environment describes. Without one it serves on package
// net, so that the control shares no code with the host. It returns when its standard input is closed.
func runServer() error {
	s := &server{listen: net.Listen, listenPacket: net.ListenPacket}
	if os.Getenv("RINGTAIL_HAL") != "" {
		host, err := openHost()
		if err != nil {
			return err
		}
		s = &server{host: host, listen: host.Net().Listen, listenPacket: host.Net().ListenPacket}
	}
	ln, err := s.listen("tcp", ":80")
	if err != nil {
		return err
	}
	go func() {
		err := acceptAll(ln, func(c net.Conn) { respond(c, s.carrier(c)) })
		fmt.Fprintln(os.Stderr, "the server accepts no more connections:", err)
	}()
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		if err := json.NewEncoder(os.Stdout).Encode(s.obey(commands.Text())); err != nil {
			return err
		}
	}
	return io.EOF
}

func (s *server) obey(command string) status {
	var result status
	var err error
	switch words := strings.Fields(command); words[0] {
	case "status":
	case "setuid":
		const nobody = 65534
		err = syscall.Setuid(nobody)
	case "faults":
		err = s.host.SetFaults(words[1])
	case "drop":
		err = dropAllPackets()
	case "udp":
		err = s.serveUDP(words[1])
	case "dial":
		err = dialFromPort(words[1], words[2])
	default:
		err = errors.New("unknown command")
	}
	if err == nil && s.host != nil {
		result.Received = s.host.Counters().TCP.SegmentsIn
		result.TakesTCP = s.host.Transport().(interface{ TakesTCP() bool }).TakesTCP()
		result.Counters, err = json.Marshal(s.host.Counters())
	}
	if err != nil {
		result.Error = err.Error()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result.Senders = slices.Clone(s.senders)
	return result
}

// dropAllPackets makes the process's packet sockets drop all packets.
func dropAllPackets() error {
	const maxDescriptor = 256
	for fd := range maxDescriptor {
		if family, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN); family == unix.AF_PACKET {
			if err := cbpf.DropAll().Attach(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER); err != nil {
				return err
			}
		}
	}
	return nil
}

// carrier returns the stack that carries a connection.
func (s *server) carrier(c net.Conn) outcome {
	if s.host == nil {
		return byKernel
	}
	for _, conn := range s.host.Stats().Conns {
		if conn.Peer == addrPort(c.RemoteAddr()) && conn.Local == addrPort(c.LocalAddr()) {
			return byHost
		}
	}
	return byKernel
}

func (s *server) serveUDP(addr string) error {
	c, err := s.listenPacket("udp", addr)
	if err != nil {
		return err
	}
	go func() {
		for {
			_, from, err := c.ReadFrom(make([]byte, 16))
			if err != nil {
				fmt.Fprintln(os.Stderr, "the server receives no more datagrams:", err)
				return
			}
			s.mu.Lock()
			s.senders = append(s.senders, addrPort(from).Addr())
			s.mu.Unlock()
			reply, _ := json.Marshal(response{Peer: addrPort(from), By: byEither})
			c.WriteTo(reply, from) // fails for a banned client
		}
	}()
	return nil
}

// dialFromPort dials from the port of the program's own listener, as go-libp2p does. Either the
// bind must fail, or the connection must work.
func dialFromPort(from, to string) error {
	dialer := net.Dialer{
		LocalAddr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(from)),
		Timeout:   clientPatience,
		Control:   enable(unix.SOL_SOCKET, unix.SO_REUSEADDR, unix.SO_REUSEPORT),
	}
	c, err := dialer.Dial("tcp", to)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil
	}
	if err != nil {
		return err
	}
	defer c.Close()
	return keepUsing(c, 300*time.Millisecond)
}

// enable returns a Control function that switches socket options on.
func enable(level int, options ...int) func(_, _ string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		var errs []error
		err := c.Control(func(fd uintptr) {
			for _, option := range options {
				errs = append(errs, unix.SetsockoptInt(int(fd), level, option, 1))
			}
		})
		return errors.Join(err, errors.Join(errs...))
	}
}

// acceptAll handles each connection in a goroutine, until Accept fails.
func acceptAll(ln net.Listener, handle func(net.Conn)) error {
	for {
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}

// respond answers each line of a connection.
func respond(c net.Conn, by outcome) {
	for requests := bufio.NewScanner(c); requests.Scan(); {
		json.NewEncoder(c).Encode(response{Peer: addrPort(c.RemoteAddr()), By: by})
	}
}

// addrPort converts a TCP or UDP address.
func addrPort(addr net.Addr) netip.AddrPort { return netip.MustParseAddrPort(addr.String()) }
