package plainnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"golang.org/x/sys/unix"
)

// An argument of a system call is a number or a pointer.
type argument struct {
	n uintptr
	p unsafe.Pointer
}

func number(n int) argument        { return argument{n: uintptr(n)} }
func pointer[T any](p *T) argument { return argument{p: unsafe.Pointer(p)} }

// call makes a system call on the placeholder of s, as the overlay does.
func call(s *socket, trap uintptr, arguments ...argument) (int, error) {
	n := [6]uintptr{s.descriptor.get(s)}
	var p [6]unsafe.Pointer
	for i, a := range arguments {
		n[i+1], p[i+1] = a.n, a.p
	}
	result, errno := systemCalls{}.Emulate(trap, n, p)
	if errno != 0 {
		return 0, errno
	}
	return result, nil
}

func recv(s *socket, p []byte, flags int) (int, error) {
	return call(s, unix.SYS_RECVFROM, pointer(&p[0]), number(len(p)), number(flags))
}

func write(s *socket, p []byte) (int, error) {
	return call(s, unix.SYS_WRITE, pointer(&p[0]), number(len(p)))
}

func wantRecv(t *testing.T, s *socket, size, flags int, want string) {
	t.Helper()
	buf := make([]byte, size)
	n, err := recv(s, buf, flags)
	if string(buf[:n]) != want || err != nil {
		t.Errorf("recv(%d, %d) returned %q, %v, want %q", size, flags, buf[:n], err, want)
	}
}

func wantNoData(t *testing.T, s *socket) {
	t.Helper()
	_, err := recv(s, make([]byte, 1), 0)
	wantError(t, "recv without data", err, unix.EAGAIN)
}

// send writes a text, and waits until it has arrived.
func send(s *socket, text string) {
	must(s.Write([]byte(text)))
	time.Sleep(time.Second)
}

// forEachReceiver runs a subtest in virtual time for each kind of socket that can be read.
func forEachReceiver(t *testing.T, f func(t *testing.T, client, server *socket)) {
	for _, network := range []string{"tcp", "udp"} {
		inBubble(t, network, func(t *testing.T, h *Host) {
			client, server := connect(t, h, network)
			f(t, client, server)
		})
	}
	inBubble(t, "shared udp", func(t *testing.T, h *Host) {
		server := open(t, newSharedSocket(h, "udp", "10.0.0.1:80"))
		f(t, dial(t, h, "udp", "10.0.0.1:80"), server)
	})
}

// Clients check an idle connection by one peek that does not wait.
func TestCallsThatDoNotWaitSeeData(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, client, server *socket) {
		wantNoData(t, server)
		send(client, "first")
		var unread int32
		must(call(server, unix.SYS_IOCTL, number(unix.SIOCINQ), pointer(&unread)))
		if unread != 5 {
			t.Errorf("FIONREAD is %d, want 5", unread)
		}
		wantRecv(t, server, 2, unix.MSG_PEEK, "fi")
		wantRead(t, server, "first")
		send(client, "second")
		wantRecv(t, server, 100, 0, "second")
		wantNoData(t, server)
	})
}

// As in package net, a read fails after its deadline even if data has arrived. The data stays.
func TestDeadlineAppliesToDataThatWasReadAhead(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, client, server *socket) {
		for _, setDeadline := range []func(time.Time) error{server.SetDeadline, server.SetReadDeadline} {
			send(client, "x")
			must(server.waitReadable())
			setDeadline(time.Now())
			wantError(t, "Read", receive(server), os.ErrDeadlineExceeded)
			setDeadline(time.Time{})
			wantRead(t, server, "x")
		}
	})
}

func TestEmptyReadFailsOnlyAfterClose(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, client, server *socket) {
		send(client, "x")
		must(server.waitReadable())
		server.SetDeadline(time.Now())
		_, err := server.Read(nil)
		wantError(t, "Read after the deadline", err, nil)
		server.Close()
		_, err = server.Read(nil)
		wantError(t, "Read after Close", err, net.ErrClosed)
	})
}

func TestRawAndOrdinaryReadsShareAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		must(write(client, []byte("abcdef")))
		must(server.waitReadable())
		wantRecv(t, server, 2, unix.MSG_PEEK, "ab")
		wantRecv(t, server, 3, 0, "abc")
		if must(server.waitReadable()) {
			t.Error("waitReadable waited although data was left")
		}
		wantRead(t, server, "def")
		send(client, "g")
		server.SetDeadline(time.Now()) // the kernel does not know the deadlines of package net
		wantRecv(t, server, 100, 0, "g")
	})
}

func TestReadAfterAPeekReturnsAllThatHasArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		send(client, "ab")
		wantRecv(t, server, 1, unix.MSG_PEEK, "a")
		send(client, "cd")
		wantRead(t, server, "abcd")
	})
}

func TestCloseResetsIfDataWasOnlyReadAhead(t *testing.T) {
	for name, test := range map[string]struct {
		size, flags int
		want        error
	}{
		"after a peek":         {2, unix.MSG_PEEK, unix.ECONNRESET},
		"after a partial read": {1, 0, unix.ECONNRESET},
		"after a full read":    {2, 0, io.EOF},
	} {
		inBubble(t, name, func(t *testing.T, h *Host) {
			client, server := connect(t, h, "tcp")
			send(client, "ab")
			wantRecv(t, server, test.size, test.flags, "ab"[:test.size])
			server.Close()
			wantError(t, "the client's Read", receive(client), test.want)
		})
	}
}

// A proxy peeks until it has seen a whole header, and leaves it to the next reader.
func TestPeekWaitsForMoreBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		pending := start(func() error {
			return server.RawRead(func(uintptr) bool {
				n, _ := recv(server, make([]byte, 3), unix.MSG_PEEK)
				return n == 3
			})
		})
		for _, text := range []string{"a", "b", "cd"} {
			send(client, text)
		}
		wantError(t, "RawRead", <-pending, nil)
		send(client, "e")
		wantRecv(t, server, 100, unix.MSG_PEEK, "abcde")
		wantRead(t, server, "abcde")
	})
}

func TestPeekDoesNotDisturbAConcurrentReader(t *testing.T) {
	client, server := connect(t, newHost(t), "tcp")
	server.SetDeadline(patience())
	text := make([]byte, 2000)
	for i := range text {
		text[i] = byte(i)
	}
	var others sync.WaitGroup
	others.Go(func() {
		for i := range text {
			must(client.Write(text[i : i+1]))
			recv(server, make([]byte, 10), unix.MSG_PEEK)
		}
		client.Close()
	})
	got, err := io.ReadAll(server)
	if !bytes.Equal(got, text) || err != nil {
		t.Errorf("read %d of %d bytes, or in another order: %v", len(got), len(text), err)
	}
	others.Wait()
}

// An interruptedConn calls interrupt when a call that does not wait asks whether data has arrived.
type interruptedConn struct {
	*api.Conn
	interrupt func()
}

func (c interruptedConn) Option(o api.Option) (api.Option, error) {
	c.interrupt()
	return c.Conn.Option(o)
}

// A result of 0 would mean EOF.
func TestPeekFailsIfAReadTakesItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		send(client, "a")
		wantRecv(t, server, 2, unix.MSG_PEEK, "a")
		server.endpoint = interruptedConn{server.stream, func() { wantRead(t, server, "a") }}
		_, err := recv(server, make([]byte, 2), unix.MSG_PEEK)
		wantError(t, "the second peek", err, unix.EAGAIN)
	})
}

func TestRawReadsTakeTurns(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, client, server *socket) {
		var calls [3]int
		var pending [3]<-chan error
		for i := range pending {
			pending[i] = start(func() error {
				return server.RawRead(func(uintptr) bool {
					calls[i]++
					_, err := recv(server, make([]byte, 1), 0)
					return err != unix.EAGAIN
				})
			})
		}
		if calls != [3]int{1, 0, 0} {
			t.Errorf("the functions were called %v times, want only the first", calls)
		}
		for range pending {
			send(client, "x")
		}
		for _, result := range pending {
			wantError(t, "RawRead", <-result, nil)
		}
	})
}

func TestRawReadStopsWaitingForItsTurn(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, _, s *socket) {
		never := func() error { return s.RawRead(func(uintptr) bool { return false }) }
		first, second := start(never), start(never)
		s.SetReadDeadline(time.Now().Add(time.Second))
		wantError(t, "the first RawRead", <-first, os.ErrDeadlineExceeded)
		wantError(t, "the second RawRead", <-second, os.ErrDeadlineExceeded)

		s.SetReadDeadline(time.Time{})
		done := make(chan bool)
		first = start(func() error { return s.RawRead(func(uintptr) bool { return <-done }) })
		second = start(never)
		s.Close()
		wantError(t, "a RawRead behind a function that blocks", <-second, net.ErrClosed)
		done <- true
		wantError(t, "the RawRead of that function", <-first, nil)
	})
}

// The kernel does not know the deadlines of package net.
func TestSystemCallsIgnoreTheReadDeadline(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, client, server *socket) {
		send(client, "x")
		server.SetReadDeadline(time.Now())
		wantRecv(t, server, 100, 0, "x")
		wantNoData(t, server)
	})
}

func TestRawReadSeesTheEndOfAStream(t *testing.T) {
	inBubble(t, "EOF", func(t *testing.T, h *Host) {
		client, server := connect(t, h, "tcp")
		server.Close()
		time.Sleep(time.Second)
		wantRecv(t, client, 1, unix.MSG_PEEK, "")
		wantError(t, "Read", receive(client), io.EOF)
	})
	inBubble(t, "reset", func(t *testing.T, h *Host) {
		client, server := connect(t, h, "tcp")
		var readErr error
		pending := start(func() error {
			return client.RawRead(func(uintptr) bool {
				_, readErr = recv(client, make([]byte, 1), 0)
				return readErr != unix.EAGAIN
			})
		})
		server.Setsockopt(unix.SOL_SOCKET, unix.SO_LINGER, ints(1, 0))
		server.Close()
		wantError(t, "RawRead", <-pending, nil)
		wantError(t, "recv", readErr, unix.ECONNRESET)
	})
}

func TestRawConnFailsAfterTheDeadlineAndAfterClose(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, _, s *socket) {
		done, never := func(uintptr) bool { return true }, func(uintptr) bool { return false }
		s.SetReadDeadline(time.Now())
		wantError(t, "RawRead", s.RawRead(done), os.ErrDeadlineExceeded)
		wantError(t, "RawWrite", s.RawWrite(done), nil)
		s.SetDeadline(time.Now().Add(time.Second))
		wantError(t, "a pending RawRead", s.RawRead(never), os.ErrDeadlineExceeded)
		wantError(t, "RawWrite", s.RawWrite(done), os.ErrDeadlineExceeded)

		s.SetDeadline(time.Time{})
		var placeholder uintptr
		wantError(t, "RawControl", s.RawControl(func(fd uintptr) { placeholder = fd }), nil)
		pending := start(func() error { return s.RawRead(never) })
		queued := start(func() error { return receive(s) })
		s.Close()
		wantError(t, "a pending RawRead", <-pending, net.ErrClosed)
		wantError(t, "a Read behind it", <-queued, net.ErrClosed)
		wantError(t, "RawWrite", s.RawWrite(done), net.ErrClosed)
		wantError(t, "RawControl", s.RawControl(func(uintptr) {}), net.ErrClosed)
		if socketOf(placeholder) != nil {
			t.Error("the placeholder keeps the closed socket in memory")
		}
	})
}

func TestRawCallsCarryTheAddressesOfDatagrams(t *testing.T) {
	for _, ip := range []string{"10.0.0.1", "[::1]"} {
		inBubble(t, ip, func(t *testing.T, h *Host) {
			client, server := listen(t, h, "udp", ip+":4000"), listen(t, h, "udp", ip+":53")
			name, size := make([]byte, 100), uint32(100)
			must(call(server, unix.SYS_GETSOCKNAME, pointer(&name[0]), pointer(&size)))
			_, err := call(server, unix.SYS_GETPEERNAME, pointer(&name[0]), pointer(&size))
			wantError(t, "getpeername", err, unix.ENOTCONN)

			buf := []byte("hello")
			must(call(client, unix.SYS_SENDTO, pointer(&buf[0]), number(len(buf)), number(0), pointer(&name[0]), number(int(size))))
			must(server.waitReadable())
			n, err := call(server, unix.SYS_RECVFROM, pointer(&buf[0]), number(1), number(unix.MSG_TRUNC), pointer(&name[0]), pointer(&size))
			if from, _ := server.parseSockaddr(name[:size]); n != 5 || from != addrPort(ip+":4000") || err != nil {
				t.Errorf("recvfrom returned %d from %v, %v", n, from, err)
			}
		})
	}
}

func TestBatchReturnsAllQueuedDatagrams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "udp")
		send(client, "a")
		send(client, "bb")
		batch := make([]mmsghdr, 3)
		for i := range batch {
			batch[i].header.Iov = &unix.Iovec{Base: &make([]byte, 10)[0], Len: 10}
			batch[i].header.Iovlen = 1
		}
		n, err := call(server, unix.SYS_RECVMMSG, pointer(&batch[0]), number(len(batch)))
		if n != 2 || batch[0].n != 1 || batch[1].n != 2 || err != nil {
			t.Errorf("recvmmsg returned %d, %v, and the sizes %d and %d", n, err, batch[0].n, batch[1].n)
		}
	})
}

func TestBatchLeavesAnErrorToTheNextRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "udp")
		local, _ := client.Addrs()
		must(server.Send([]byte("a"), nil, addrPortOf(local)))
		server.Close()
		wantRecv(t, client, 1, unix.MSG_PEEK, "a") // keeps the datagram in front of the error
		send(client, "refused")
		batch := make([]mmsghdr, 2)
		if n, err := call(client, unix.SYS_RECVMMSG, pointer(&batch[0]), number(len(batch))); n != 1 || err != nil {
			t.Errorf("recvmmsg returned %d, %v", n, err)
		}
		_, err := recv(client, make([]byte, 1), 0)
		wantError(t, "the next recv", err, unix.ECONNREFUSED)
	})
}

func TestRawWriteFailsWithErrorNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		_, err := write(listen(t, h, "tcp", "10.0.0.1:81"), []byte("x"))
		wantError(t, "write on a listener", err, unix.ENOTCONN)

		s, _ := connect(t, h, "tcp")
		s.SetWriteDeadline(time.Now())
		_, err = write(s, []byte("x"))
		wantError(t, "write after the deadline", err, unix.ETIMEDOUT)

		s.Close()
		_, err = write(s, []byte("x"))
		wantError(t, "write after Close", err, unix.EBADF)
	})
}

// A server that passes its listeners to a new process duplicates their descriptors.
func TestDupFailsWithAReason(t *testing.T) {
	h := hostWithoutDevice()
	warnings := recordWarnings(h)
	s := newSocket(h, "tcp", "10.0.0.1:80", "")
	defer s.Close()
	err := s.RawControl(func(uintptr) { call(s, unix.SYS_FCNTL, number(unix.F_DUPFD_CLOEXEC)) })
	if !errors.Is(err, errors.ErrUnsupported) || !bytes.Contains([]byte(err.Error()), []byte("Ringtail")) {
		t.Errorf("RawControl returned %v", err)
	}
	wantWarning(t, warnings(), "dup fails")
	wantError(t, "the next RawControl", s.RawControl(func(uintptr) {}), nil)
}

// The memory of these calls is in the stack, unless the compiler finds that Emulate lets an argument
// escape. That would corrupt memory under the overlay, where the compiler cannot see it.
func TestSystemCallsDoNotAllocate(t *testing.T) {
	if testenv.Race {
		t.Skip("sync.Pool drops items under the race detector")
	}
	near, far, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	h := hostOf(t, stack.Interface{Device: near, Addrs: testLink.Prefixes})
	peer := hostOf(t, stack.Interface{Device: far, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.7/24")}})
	h.Machine = new(Machine)
	for _, network := range []string{"tcp", "udp"} {
		server := listen(t, h, network, "10.0.0.1:80")
		client := dial(t, peer, network, "10.0.0.1:80")
		if network == "tcp" {
			server = must(server.Accept()).(*socket)
		}
		setInt(server, unix.SOL_IP, unix.IP_PKTINFO, 1)
		server.SetDeadline(patience())
		read := func(uintptr) bool {
			var data, name, control [100]byte
			header := unix.Msghdr{Iov: &unix.Iovec{Base: &data[0], Len: 100}, Iovlen: 1,
				Name: &name[0], Namelen: 100, Control: &control[0], Controllen: 100}
			_, err := call(server, unix.SYS_RECVMSG, pointer(&header))
			return err != syscall.EAGAIN
		}
		allocations := testing.AllocsPerRun(200, func() {
			var data [100]byte
			must(write(client, data[:]))
			wantError(t, "RawRead", server.RawRead(read), nil)
		})
		if allocations != 0 {
			t.Errorf("%s: a write and a read allocate %v times", network, allocations)
		}
	}
}

// Go's own test of allocations has both ends of the connection in one process.
func TestConnectionWithinAHostDoesNotAllocate(t *testing.T) {
	if testenv.Race {
		t.Skip("sync.Pool drops items under the race detector")
	}
	for _, cores := range []int{1, 2} {
		device, farEnd, err := loopback.Pair(loopback.Config{Queues: cores})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { farEnd.Close() })
		h := hostOnCores(t, cores, stack.Interface{Device: device, Addrs: testLink.Prefixes})
		client, server := connect(t, h, "tcp")
		buf := make([]byte, 100)
		allocations := testing.AllocsPerRun(200, func() {
			must(client.Write(buf))
			must(server.Read(buf))
		})
		if allocations != 0 {
			t.Errorf("on %d cores, a write and a read allocate %v times", cores, allocations)
		}
	}
}

func TestZonesAreInterfaceIndexes(t *testing.T) {
	h := hostWithoutDevice()
	h.Links = func() []Link { return []Link{{Name: "eth1", Index: 7}} }
	for name, index := range map[string]uint32{"": 0, "lo": 1, "eth1": 7} {
		if h.zoneIndex(name) != index || h.zoneName(index) != name {
			t.Errorf("zone %q has index %d, and index %d has zone %q", name, h.zoneIndex(name), index, h.zoneName(index))
		}
	}
	if h.zoneIndex("eth0") != 0 || h.zoneName(2) != "" {
		t.Error("an unknown interface has a zone")
	}

	h.Machine = new(Machine)
	want := addrPort("[fe80::1%eth1]:80")
	fromProgram := newSocket(h, "tcp", "", "[fe80::1%7]:80").peer
	fromHost := addrPortOf(h.programAddr(net.TCPAddrFromAddrPort(addrPort("[fe80::1%packet:eth1]:80"))))
	if fromProgram != want || fromHost != want {
		t.Errorf("the addresses are %v and %v, want %v", fromProgram, fromHost, want)
	}
}
