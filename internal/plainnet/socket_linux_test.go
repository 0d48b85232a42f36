package plainnet

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// addrPort parses an address with a port. It returns the zero value for "".
func addrPort(text string) netip.AddrPort {
	if text == "" {
		return netip.AddrPort{}
	}
	return netip.MustParseAddrPort(text)
}

// newSocket returns a socket that is not open yet.
func newSocket(h *Host, network, local, peer string) *socket {
	return must(h.Socket(network, addrPort(local), addrPort(peer), 0)).(*socket)
}

func open(t *testing.T, s *socket) *socket {
	t.Helper()
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func listen(t *testing.T, h *Host, network, address string) *socket {
	t.Helper()
	return open(t, newSocket(h, network, address, ""))
}

func dial(t *testing.T, h *Host, network, address string) *socket {
	t.Helper()
	return open(t, newSocket(h, network, "", address))
}

// connect returns two sockets on port 80 of which the client can write to the server.
func connect(t *testing.T, h *Host, network string) (client, server *socket) {
	t.Helper()
	server = listen(t, h, network, "10.0.0.1:80")
	client = dial(t, h, network, "10.0.0.1:80")
	if network == "tcp" {
		server = must(server.Accept()).(*socket)
	}
	return client, server
}

// wantError checks that err wraps want, or is nil if want is nil. It also checks that err is not a
// *net.OpError, because package net adds one.
func wantError(t *testing.T, call string, err, want error) {
	t.Helper()
	_, isOpError := err.(*net.OpError)
	if isOpError || !errors.Is(err, want) {
		t.Errorf("%s returned %v (%T), want %v", call, err, err, want)
	}
}

// wantRead checks the result of one Read.
func wantRead(t *testing.T, s *socket, want string) {
	t.Helper()
	buf := make([]byte, 100)
	n, err := s.Read(buf)
	if err != nil || string(buf[:n]) != want {
		t.Errorf("Read returned %q, %v, want %q", buf[:n], err, want)
	}
}

// receive waits in Accept or in Read, whichever suits s.
func receive(s *socket) (err error) {
	if s.listener != nil {
		_, err = s.Accept()
	} else {
		_, err = s.Read(make([]byte, 100))
	}
	return err
}

// start calls f in a new goroutine of the bubble, and returns when f has blocked or returned.
func start(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	synctest.Wait()
	return result
}

// inBubble runs a subtest in virtual time, on a new host.
func inBubble(t *testing.T, name string, f func(*testing.T, *Host)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { f(t, newHost(t)) })
	})
}

func TestSocketLeavesLocalhostToTheKernel(t *testing.T) {
	simulated, onMachine := new(Host), &Host{Machine: new(Machine)}
	for _, test := range []struct {
		local, peer string
		kernel      bool
	}{
		{"127.0.0.1:80", "", true},
		{"[::1]:80", "", true},
		{"", "127.0.0.1:80", true},
		{"", "0.0.0.0:80", true},
		{"0.0.0.0:80", "", false},
		{"", "10.0.0.7:80", false},
	} {
		local, peer := addrPort(test.local), addrPort(test.peer)
		if s := must(onMachine.Socket("tcp", local, peer, 0)); (s == nil) != test.kernel {
			t.Errorf("%+v: a real host returned %T", test, s)
		}
		if must(simulated.Socket("tcp", local, peer, 0)) == nil {
			t.Errorf("%+v: a simulated host left the socket to the kernel", test)
		}
	}
}

func TestSocketFamily(t *testing.T) {
	for _, test := range []struct {
		network, local, peer string
		want                 int
	}{
		{"tcp", "0.0.0.0:80", "", syscall.AF_INET6}, // it serves both families
		{"tcp4", "0.0.0.0:80", "", syscall.AF_INET},
		{"udp6", "[::]:80", "", syscall.AF_INET6},
		{"udp", "10.0.0.1:80", "", syscall.AF_INET},
		{"udp", "[fd00::1]:80", "", syscall.AF_INET6},
		{"tcp", "0.0.0.0:0", "10.0.0.7:80", syscall.AF_INET},
		{"tcp", "", "[fd00::7]:80", syscall.AF_INET6},
	} {
		if got := newSocket(new(Host), test.network, test.local, test.peer).Family(); got != test.want {
			t.Errorf("%+v: got family %d", test, got)
		}
	}
}

func TestSocketRefusesOtherProtocols(t *testing.T) {
	const multipathTCP = 262
	for network, protocol := range map[string]int{"tcp": multipathTCP, "ip4": 0} {
		_, err := new(Host).Socket(network, netip.AddrPort{}, addrPort("10.0.0.7:80"), protocol)
		wantError(t, network, err, syscall.EPROTONOSUPPORT)
	}
}

func TestOpenFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		listen(t, h, "tcp", "10.0.0.1:80")
		for s, want := range map[*socket]error{
			newSocket(h, "tcp", "10.0.0.1:80", ""):                   syscall.EADDRINUSE,
			newSocket(h, "udp", "10.0.0.7:80", ""):                   syscall.EADDRNOTAVAIL,
			newSocket(h, "tcp", "", "10.0.0.1:81"):                   syscall.ECONNREFUSED,
			newSocket(hostWithoutDevice(), "tcp", "10.0.0.1:80", ""): errNoDevice,
		} {
			wantError(t, "Open", s.Open(t.Context()), want)
		}
	})
}

// Programs that are older than errors.Is find the error number by a type assertion.
func TestAdviceKeepsTheTypeOfAnError(t *testing.T) {
	h := newHost(t)
	recordWarnings(h)
	err := newSocket(h, "tcp", "192.0.2.1:80", "").Open(t.Context())
	failure, ok := err.(*os.SyscallError)
	if !ok || failure.Err != syscall.EADDRNOTAVAIL || !strings.Contains(err.Error(), "RINGTAIL_KERNEL") {
		t.Errorf("got %T: %v", err, err)
	}
}

func TestDialBindsTheLocalAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		listener := listen(t, h, "tcp", "10.0.0.1:80")
		open(t, newSocket(h, "tcp", "10.0.0.2:4000", "10.0.0.1:80"))
		local, peer := must(listener.Accept()).(*socket).Addrs()
		if local.String() != "10.0.0.1:80" || peer.String() != "10.0.0.2:4000" {
			t.Errorf("the accepted socket has the addresses %v and %v", local, peer)
		}
	})
}

func TestDialNarrowsADatagramSocketToItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		s := open(t, newSocket(h, "udp", "0.0.0.0:4000", "10.0.0.1:80"))
		if local, _ := s.Addrs(); local.String() != "10.0.0.1:4000" {
			t.Errorf("the local address is %v", local)
		}
		listen(t, h, "udp", "10.0.0.2:4000")
	})
}

func TestDialFromAnEphemeralPortOpensOneSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sockets := 0
		d := api.Dialer{Net: must(newHost(t).Net(t.Context())), LocalAddr: addrPort("0.0.0.0:0")}
		d.Control = func(context.Context, string, string, func(api.Option) error) error {
			sockets++
			return nil
		}
		must(dialPackets(t.Context(), d, "udp", "10.0.0.1:80")).Close()
		if sockets != 1 {
			t.Errorf("the dial has opened %d sockets", sockets)
		}
	})
}

func TestListenerOfBothFamiliesMapsIPv4(t *testing.T) {
	for network, want := range map[string]int{"tcp": net.IPv6len, "tcp4": net.IPv4len} {
		h := newHost(t)
		recordWarnings(h)
		listener := listen(t, h, network, "0.0.0.0:0")
		listener.SetDeadline(patience())
		dial(t, h, "tcp", strings.Replace(onLocalhost(listener), "127.0.0.1", "10.0.0.1", 1))
		local, peer := must(listener.Accept()).(*socket).Addrs()

		defer must(net.Dial("tcp", onLocalhost(listener))).Close()
		ofKernel := must(listener.Accept()).(*net.TCPConn)
		defer ofKernel.Close()
		for _, a := range []net.Addr{local, peer, ofKernel.LocalAddr(), ofKernel.RemoteAddr()} {
			if got := len(a.(*net.TCPAddr).IP); got != want {
				t.Errorf("%s: the address %v has %d bytes, want %d", network, a, got, want)
			}
		}
	}
}

// On a datagram socket the buffers become one datagram.
func TestWritevConsumesItsBuffers(t *testing.T) {
	for _, network := range []string{"tcp", "udp"} {
		inBubble(t, network, func(t *testing.T, h *Host) {
			client, server := connect(t, h, network)
			buffers := [][]byte{[]byte("he"), []byte("llo")}
			n, err := client.Writev(&buffers)
			if n != 5 || err != nil || len(buffers) != 0 {
				t.Errorf("Writev returned %d, %v and left %q", n, err, buffers)
			}
			synctest.Wait()
			wantRead(t, server, "hello")
		})
	}
}

func TestShutdownClosesOneDirection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		wantError(t, "Shutdown", client.Shutdown(syscall.SHUT_WR), nil)
		wantError(t, "the peer's Read", receive(server), io.EOF)
		must(server.Write([]byte("response")))
		wantRead(t, client, "response")
		wantError(t, "Shutdown", client.Shutdown(syscall.SHUT_RD), nil)
		wantError(t, "Read", receive(client), io.EOF)
	})
}

// forEachKind runs a subtest in virtual time for each kind of socket that can wait for a peer.
func forEachKind(t *testing.T, f func(*testing.T, *socket)) {
	inBubble(t, "stream", func(t *testing.T, h *Host) {
		client, _ := connect(t, h, "tcp")
		f(t, client)
	})
	for _, network := range []string{"tcp", "udp"} {
		inBubble(t, network, func(t *testing.T, h *Host) {
			f(t, listen(t, h, network, "10.0.0.1:80"))
		})
		inBubble(t, "shared "+network, func(t *testing.T, h *Host) {
			open(t, newSharedSocket(h, network, "10.0.0.1:80")) // it keeps the port open
			f(t, open(t, newSharedSocket(h, network, "10.0.0.1:80")))
		})
	}
}

func TestDataAfterAShutdownOfBothDirectionsResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		send(client, "early")
		server.Shutdown(syscall.SHUT_RD)
		server.Shutdown(syscall.SHUT_WR)
		send(client, "late")
		_, err := client.Write([]byte("x"))
		wantError(t, "the client's Write", err, syscall.EPIPE)
		wantRead(t, server, "early")
		wantError(t, "the server's Read", receive(server), syscall.ECONNRESET)
	})
}

func TestDeadlineEndsAPendingCall(t *testing.T) {
	forEachKind(t, func(t *testing.T, s *socket) {
		begin := time.Now()
		s.SetDeadline(begin.Add(-time.Second))
		wantError(t, "a call after the deadline", receive(s), os.ErrDeadlineExceeded)

		s.SetDeadline(begin.Add(time.Second))
		pending := start(func() error { return receive(s) })
		s.SetDeadline(time.Time{})
		time.Sleep(2 * time.Second)
		s.SetDeadline(begin.Add(3 * time.Second))
		wantError(t, "the pending call", <-pending, os.ErrDeadlineExceeded)
		if waited := time.Since(begin); waited != 3*time.Second {
			t.Errorf("the call returned after %v, want 3s", waited)
		}
	})
}

func TestWriteDeadlineAppliesOnlyToWrites(t *testing.T) {
	for _, network := range []string{"tcp", "udp"} {
		inBubble(t, network, func(t *testing.T, h *Host) {
			client, server := connect(t, h, network)
			client.SetReadDeadline(time.Now())
			server.SetWriteDeadline(time.Now())
			must(client.Write([]byte("x")))
			wantRead(t, server, "x")

			client.SetWriteDeadline(time.Now())
			_, err := client.Write([]byte("x"))
			wantError(t, "Write", err, os.ErrDeadlineExceeded)
		})
	}
}

func TestCloseEndsAPendingCall(t *testing.T) {
	forEachKind(t, func(t *testing.T, s *socket) {
		pending := start(func() error { return receive(s) })
		wantError(t, "Close", s.Close(), nil)
		wantError(t, "the pending call", <-pending, net.ErrClosed)
		wantError(t, "SetDeadline", s.SetDeadline(time.Time{}), net.ErrClosed)
		wantError(t, "the second Close", s.Close(), net.ErrClosed)
		if _, kept := s.h.open.shard(s.registration).open[s.registration]; kept {
			t.Error("the host keeps the closed socket in memory")
		}
	})
}

func TestCloseAllEndsAPendingCall(t *testing.T) {
	forEachKind(t, func(t *testing.T, s *socket) {
		pending := start(func() error { return receive(s) })
		s.h.CloseAll()
		wantError(t, "the pending call", <-pending, net.ErrClosed)
	})
}

func TestCloseAllCancelsADialOfARealHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.Machine = new(Machine)
		s := newSocket(h, "tcp", "", "10.0.0.7:80") // no host on the wire has this address
		pending := start(func() error { return s.Open(t.Context()) })
		h.CloseAll()
		wantError(t, "Open", <-pending, context.Canceled)
	})
}

// A simulation freezes a dead process in Enter, and must not freeze it inside the host.
func TestCallsEnterAndLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		var entered, left int
		h.Enter = func() func() {
			entered++
			return func() { left++ }
		}
		check := func(call string, err error) {
			t.Helper()
			if err != nil || entered == 0 || left != entered {
				t.Errorf("%s entered %d times, left %d times and returned %v", call, entered, left, err)
			}
			entered, left = 0, 0
		}
		listener := newSocket(h, "tcp", "10.0.0.1:80", "")
		check("Open", listener.Open(t.Context()))
		client := dial(t, h, "tcp", "10.0.0.1:80")
		check("Open", nil)
		server, err := listener.Accept()
		check("Accept", err)
		_, err = client.Write([]byte("x"))
		check("Write", err)
		check("Read", receive(server.(*socket)))
		check("SetDeadline", client.SetDeadline(time.Time{}))
		check("Setsockopt", setInt(client, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1))
		check("Shutdown", client.Shutdown(syscall.SHUT_WR))
		check("Close", client.Close())
	})
}

// recordWarnings makes h a real host. The returned function removes the warnings so far, and returns
// them as lines.
func recordWarnings(h *Host) (take func() string) {
	var lines []string
	h.Machine = &Machine{Warn: func(err error) { lines = append(lines, err.Error()) }}
	return func() string {
		text := strings.Join(lines, "\n")
		lines = nil
		return text
	}
}

// wantWarning checks that there is one warning, which contains want. For "" there must be none.
func wantWarning(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || strings.Contains(got, "\n") || want == "" && got != "" {
		t.Errorf("the warnings are %q, want %q", got, want)
	}
}

func TestSocketOfTheKernelIsReportedOnce(t *testing.T) {
	h := hostWithoutDevice()
	warnings := recordWarnings(h)
	calls := systemCalls{func() *Host { return h }}
	for _, test := range []struct {
		address   syscall.Sockaddr
		connected bool
		want      string
	}{
		{&syscall.SockaddrInet4{Port: 80}, false, "TCP socket on 0.0.0.0:80 bypasses"},
		{&syscall.SockaddrInet4{Port: 80}, false, ""},
		{&syscall.SockaddrInet6{Port: 80}, false, "on [::]:80"},
		{&syscall.SockaddrInet4{Addr: [4]byte{10, 0, 0, 7}, Port: 80}, true, "to 10.0.0.7:80"},
		{&syscall.SockaddrInet4{Port: 81}, true, ""},
		{&syscall.SockaddrInet4{Addr: [4]byte{127, 0, 1, 1}}, false, ""},
		{&syscall.SockaddrInet6{Addr: netip.MustParseAddr("::ffff:127.0.0.1").As16()}, false, ""},
		{nil, false, ""},
	} {
		calls.Bypassed(syscall.SOCK_STREAM, test.address, test.connected)
		wantWarning(t, warnings(), test.want)
	}

	for port := range 10 * maxBypasses {
		calls.Bypassed(syscall.SOCK_STREAM, &syscall.SockaddrInet4{Addr: [4]byte{10, 0, 0, 8}, Port: port}, true)
	}
	if lines := strings.Count(warnings(), "\n") + 1; lines > maxBypasses {
		t.Errorf("many connections caused %d warnings", lines)
	}
	calls.Bypassed(syscall.SOCK_DGRAM, &syscall.SockaddrInet4{Port: 53}, false)
	wantWarning(t, warnings(), "UDP socket on 0.0.0.0:53")
}

// A closingSource is a socket that is closed just before a read through its syscall.RawConn.
type closingSource struct {
	syscall.RawConn
	s *socket
}

func (c closingSource) Read(f func(fd uintptr) bool) error {
	return c.s.RawRead(func(fd uintptr) bool {
		c.s.Close()
		return f(fd)
	})
}

func TestCloseOfTheSourceEndsACopy(t *testing.T) {
	client, server := connect(t, newHost(t), "tcp")
	_, err := client.copyFromStream(closingSource{s: server}, 1)
	wantError(t, "copyFromStream", err, net.ErrClosed)
}
