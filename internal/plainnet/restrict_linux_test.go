package plainnet

import (
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// These tests concern a host with addresses of its own. Those on the kernel's addresses are in interop/build.

// filterReturning returns a struct sock_fprog whose program keeps this many bytes of each packet.
func filterReturning(t *testing.T, size uint32) []byte {
	program := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: size}}
	t.Cleanup(func() { runtime.KeepAlive(program) })
	return bytesOf(program)
}

func TestSocketIsClosedOnlyIfItsOptionKeepsPeersOut(t *testing.T) {
	for _, test := range []struct {
		network     string
		level, name int
		value       []byte
		err         error
		closes      bool
	}{
		{"tcp", unix.SOL_IP, unix.IP_MINTTL, ints(255), unix.ENOPROTOOPT, true},
		{"tcp", unix.SOL_IP, unix.IP_MINTTL, ints(2), unix.ENOPROTOOPT, true},
		{"tcp", unix.SOL_IP, unix.IP_MINTTL, ints(1), nil, false},
		{"tcp", unix.SOL_IP, unix.IP_MINTTL, ints(0), nil, false},
		{"tcp", unix.SOL_IP, unix.IP_MINTTL, ints(999), unix.EINVAL, false},
		{"udp", unix.SOL_IP, unix.IP_MINTTL, ints(255), nil, false},
		{"tcp", unix.SOL_IPV6, unix.IPV6_MINHOPCOUNT, ints(255), unix.ENOPROTOOPT, false},
		{"udp", unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filterReturning(t, 0), unix.ENOPROTOOPT, true},
		{"udp", unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filterReturning(t, 1<<18), nil, false},
		{"udp", unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, ints(1), unix.EINVAL, false},
		{"udp", unix.SOL_SOCKET, unix.SO_DETACH_FILTER, ints(1), nil, false},
		{"udp", unix.SOL_SOCKET, unix.SO_DONTROUTE, ints(1), unix.ENOPROTOOPT, true},
		{"tcp", unix.SOL_SOCKET, unix.SO_BINDTODEVICE, []byte("lo"), unix.ENODEV, true},
		{"udp", unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, ints(999), unix.ENODEV, true},
		{"tcp", unix.SOL_SOCKET, unix.SO_BINDTODEVICE, []byte("absent0"), unix.ENODEV, false},
		{"tcp", unix.SOL_SOCKET, unix.SO_BINDTODEVICE, []byte("eth0"), nil, false},
		{"tcp", unix.SOL_SOCKET, unix.SO_MARK, ints(7), nil, false},
	} {
		name := describe(optionName{test.level, test.name}).name
		inBubble(t, test.network+"/"+name, func(t *testing.T, h *Host) {
			warnings := recordWarnings(h)
			set := func(s *socket) {
				t.Helper()
				wantError(t, "Setsockopt", s.Setsockopt(test.level, test.name, test.value), test.err)
			}
			client, server := connect(t, h, test.network)
			listener := listen(t, h, test.network, "10.0.0.1:81")
			for _, s := range []*socket{newSocket(h, test.network, "10.0.0.1:82", ""), newSocket(h, test.network, "", "10.0.0.1:81")} {
				set(s)
				if err := s.Open(t.Context()); (err != nil) != test.closes {
					t.Errorf("Open returned %v", err)
				}
			}
			for _, s := range []*socket{listener, server} {
				if set(s); s.closed.Load() != test.closes {
					t.Errorf("closed is %t", s.closed.Load())
				}
			}
			if test.closes {
				wantWarning(t, warnings(), name+" fails and closes the socket")
			}
			if test.closes && test.network == "tcp" {
				wantError(t, "the peer's read", receive(client), unix.ECONNRESET)
			}
		})
	}
}

func TestOptionsOfIPv4RestrictOnlySocketsWithIPv4(t *testing.T) {
	for network, want := range map[string]error{"tcp": unix.ENOPROTOOPT, "tcp6": nil} {
		h := hostWithoutDevice()
		recordWarnings(h)
		s := newSocket(h, network, "[::]:179", "")
		wantError(t, network+": IP_MINTTL", setInt(s, unix.SOL_IP, unix.IP_MINTTL, 255), want)
		wantError(t, network+": SO_DONTROUTE", setInt(s, unix.SOL_SOCKET, unix.SO_DONTROUTE, 1), want)
	}
}

func TestSimulatedSocketOutlivesItsRestriction(t *testing.T) {
	inBubble(t, "IP_MINTTL", func(t *testing.T, h *Host) {
		client, server := connect(t, h, "tcp")
		wantError(t, "Setsockopt", setInt(server, unix.SOL_IP, unix.IP_MINTTL, 255), unix.ENOPROTOOPT)
		must(client.Write([]byte("hello")))
		wantRead(t, server, "hello")
	})
}

func TestBlockingASourceClosesOnlyAMember(t *testing.T) {
	h := newHost(t)
	recordWarnings(h)
	request := []byte{239, 1, 2, 3, 0, 0, 0, 0}
	block := func(s *socket) error {
		return s.Setsockopt(unix.SOL_IP, unix.IP_BLOCK_SOURCE, append(request, 10, 0, 0, 9))
	}
	s := listen(t, h, "udp4", "10.0.0.1:53")
	wantError(t, "joining", s.Setsockopt(unix.SOL_IP, unix.IP_ADD_MEMBERSHIP, request), nil)
	wantError(t, "leaving", s.Setsockopt(unix.SOL_IP, unix.IP_DROP_MEMBERSHIP, request), nil)
	wantError(t, "blocking after leaving", block(s), unix.EINVAL)
	wantError(t, "joining again", s.Setsockopt(unix.SOL_IP, unix.IP_ADD_MEMBERSHIP, request), nil)
	wantError(t, "blocking", block(s), unix.ENOPROTOOPT)
	wantError(t, "a further option", setInt(s, unix.SOL_IP, unix.IP_TTL, 9), net.ErrClosed)

	s = newSocket(h, "udp4", "10.0.0.1:53", "")
	s.Setsockopt(unix.SOL_IP, unix.IP_ADD_MEMBERSHIP, request)
	block(s)
	wantError(t, "Open", s.Open(t.Context()), unix.ENOPROTOOPT)
}

// A socket that is bound to the device must not be reachable through the loopback interface.
func TestBoundSocketDoesNotListenOnLocalhost(t *testing.T) {
	h := newHost(t)
	recordWarnings(h)
	bind := func(s *socket) {
		wantError(t, "Setsockopt", s.Setsockopt(unix.SOL_SOCKET, unix.SO_BINDTODEVICE, []byte("eth0")), nil)
	}
	s := newSocket(h, "udp", "0.0.0.0:0", "")
	bind(s)
	if kernel := open(t, s).packets.(*hostPacketConn).kernel; len(kernel) > 0 {
		t.Errorf("the socket also listens on %v", kernel[0].LocalAddr())
	}

	s = listen(t, h, "udp4", "0.0.0.0:0")
	bind(s)
	_, err := s.Send(nil, nil, netip.AddrPortFrom(loopbacks[0], portOf(s.packets)))
	wantError(t, "a send to localhost", err, unix.ENETUNREACH)

	s = listen(t, h, "tcp4", "0.0.0.0:0")
	bind(s)
	accepted := make(chan struct{})
	go func() {
		defer close(accepted)
		if c, _ := s.Accept(); c != nil {
			c.(net.Conn).Close()
		}
	}()
	c, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(int(portOf(s.listener))))
	if err == nil {
		defer c.Close()
		_, err = c.Read(make([]byte, 1))
	}
	wantError(t, "a client on localhost", bare(err), unix.ECONNRESET)
	s.Close()
	<-accepted
}
