package procnet

import (
	"errors"
	"net/netip"
	"os"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A testSocket is a socket of the kernel, which is closed at the end of the test.
type testSocket struct {
	*os.File
	fd    int
	name  syscall.Sockaddr
	local netip.AddrPort
	inode uint64
}

// bind returns a socket on a free port of an address. An IPv4-mapped address gets an IPv6 socket.
func bind(t *testing.T, kind int, addr netip.Addr) testSocket {
	t.Helper()
	family, name := syscall.AF_INET6, syscall.Sockaddr(&syscall.SockaddrInet6{Addr: addr.As16()})
	if addr.Is4() {
		family, name = syscall.AF_INET, &syscall.SockaddrInet4{Addr: addr.As4()}
	}
	fd, err := syscall.Socket(family, kind|syscall.SOCK_CLOEXEC, 0)
	s := testSocket{File: os.NewFile(uintptr(fd), "socket"), fd: fd}
	if err == nil {
		t.Cleanup(func() { s.Close() })
		err = syscall.Bind(fd, name)
	}
	if addr.Is6() && (err == syscall.EAFNOSUPPORT || err == syscall.EADDRNOTAVAIL) {
		t.Skip("the machine has no IPv6:", err)
	}
	check(t, err)
	s.name, err = syscall.Getsockname(fd)
	check(t, err)
	switch name := s.name.(type) {
	case *syscall.SockaddrInet4:
		s.local = netip.AddrPortFrom(addr, uint16(name.Port))
	case *syscall.SockaddrInet6:
		s.local = netip.AddrPortFrom(addr.Unmap(), uint16(name.Port))
	}
	var stat syscall.Stat_t
	check(t, syscall.Fstat(fd, &stat))
	s.inode = stat.Ino
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openTable(t *testing.T) *Table {
	t.Helper()
	table, err := Open("self", "tcp", "udp")
	check(t, err)
	t.Cleanup(table.Close)
	return table
}

// TestSockets reads one table again and again while sockets on the loopback interface change.
func TestSockets(t *testing.T) {
	for _, test := range []struct{ name, addr, noPeer string }{
		{"IPv4", "127.0.0.1", "0.0.0.0:0"},
		{"IPv6", "::1", "[::]:0"},
		{"IPv4-mapped", "::ffff:127.0.0.1", "[::]:0"},
	} {
		t.Run(test.name, func(t *testing.T) {
			addr, noPeer := netip.MustParseAddr(test.addr), netip.MustParseAddrPort(test.noPeer)
			table := openTable(t)
			// Other programs' sockets can make the kernel skip an entry, so one read proves nothing.
			expect := func(what string, want Socket) {
				t.Helper()
				testenv.WaitUntil(t, "the table has "+what, func() bool {
					for s := range table.Sockets() {
						if s == want {
							return true
						}
					}
					check(t, table.Err())
					return false
				})
			}

			receiver, sender := bind(t, syscall.SOCK_DGRAM, addr), bind(t, syscall.SOCK_DGRAM, addr)
			check(t, syscall.Connect(sender.fd, receiver.name))
			expect("a bound UDP socket", Socket{Local: receiver.local, Remote: noPeer, State: Closed, Inode: receiver.inode})
			expect("a connected UDP socket", Socket{Local: sender.local, Remote: receiver.local, State: Established, Inode: sender.inode})

			listener, client := bind(t, syscall.SOCK_STREAM, addr), bind(t, syscall.SOCK_STREAM, addr)
			check(t, syscall.Listen(listener.fd, 1))
			expect("a listener", Socket{Local: listener.local, Remote: noPeer, State: Listen, Inode: listener.inode})
			check(t, syscall.Connect(client.fd, listener.name))
			expect("a connection before accept", Socket{Local: listener.local, Remote: client.local, State: Established})

			check(t, syscall.Shutdown(client.fd, syscall.SHUT_WR))
			expect("a half-closed client", Socket{Local: client.local, Remote: listener.local, State: FinWait2, Inode: client.inode})
			expect("its peer", Socket{Local: listener.local, Remote: client.local, State: CloseWait})
		})
	}
}

// TestSendQueue writes more data than a peer that never reads can acknowledge.
func TestSendQueue(t *testing.T) {
	addr := netip.MustParseAddr("127.0.0.1")
	listener, client := bind(t, syscall.SOCK_STREAM, addr), bind(t, syscall.SOCK_STREAM, addr)
	check(t, syscall.SetsockoptInt(listener.fd, syscall.SOL_SOCKET, syscall.SO_RCVBUF, 1))
	check(t, syscall.Listen(listener.fd, 1))
	check(t, syscall.Connect(client.fd, listener.name))
	written, err := syscall.SendmsgN(client.fd, make([]byte, 1<<20), nil, nil, syscall.MSG_DONTWAIT)
	check(t, err)
	table := openTable(t)
	testenv.WaitUntil(t, "the table shows most of the data as queued", func() bool {
		for s := range table.Sockets() {
			if s.Inode == client.inode {
				return written/2 < s.SendQueue && s.SendQueue <= written
			}
		}
		return false
	})
}

func TestReadError(t *testing.T) {
	table := openTable(t)
	table.Close()
	for s := range table.Sockets() {
		t.Errorf("a closed table yields %+v", s)
	}
	if err := table.Err(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("got %v, want os.ErrClosed", err)
	}
}
