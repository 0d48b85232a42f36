package kernel

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"golang.org/x/sys/unix"
)

func (r *rig) pop(qd api.QD) string {
	r.Helper()
	c := r.wait(r.lib.Pop(qd))
	defer c.SGA.Free()
	if c.Err != nil {
		r.Error(c.Err)
	}
	return string(c.SGA.Append(nil))
}

// A read ends at urgent data, with fewer bytes than were asked for. More bytes may follow the
// urgent data, and there is no event for them.
func TestReadPastUrgentData(t *testing.T) {
	r := newRig(t)
	qd, far := r.pair()
	must1(far.Write([]byte("first")))
	if got := r.pop(qd); got != "first" {
		t.Fatalf("read %q", got)
	}
	conn := must1(far.SyscallConn())
	must(conn.Control(func(fd uintptr) {
		must1(unix.Write(int(fd), []byte("before")))
		must(unix.Sendto(int(fd), []byte("!"), unix.MSG_OOB, nil))
		must1(unix.Write(int(fd), []byte("behind")))
	}))
	var got string
	for len(got) < len("beforebehind") {
		got += r.pop(qd)
	}
	if got != "beforebehind" {
		t.Errorf("read %q", got)
	}
}

// A push arrives in order if it has more buffers than one system call may have, and more bytes
// than the socket's buffer holds.
func TestPushOfManyBuffers(t *testing.T) {
	r := newRig(t)
	qd, far := r.pair()
	must(r.lib.SetOption(qd, api.WriteBuffer(64<<10)))
	var segs [][]byte
	for i := range 3*maxSegments + 1 {
		segs = append(segs, bytes.Repeat([]byte{byte(i)}, i%1500), nil)
	}
	want := bytes.Join(segs, nil)
	push := must1(r.lib.Push(qd, api.SGAOf(segs...)))
	got := make([]byte, len(want))
	for at := 0; at < len(got); {
		at += must1(far.Read(got[at:min(len(got), at+10_000)]))
	}
	if !bytes.Equal(got, want) {
		t.Error("other bytes, or in another order")
	}
	if c := r.wait(push, nil); c.Err != nil || c.N != len(want) {
		t.Errorf("the push: %d bytes of %d, %v", c.N, len(want), c.Err)
	}
}

// udp returns a datagram socket of the net API, and its address on the loopback interface.
func (r *rig) udp(network, addr string) (*api.PacketConn, netip.AddrPort) {
	c := must1(r.lib.Net().ListenPacket(network, addr)).(*api.PacketConn)
	r.Cleanup(func() { c.Close() })
	must(c.SetDeadline(time.Now().Add(testenv.Patience)))
	return c, c.LocalAddr().(*net.UDPAddr).AddrPort()
}

// A batch returns all datagrams that have arrived, with source and destination address. A reply
// is sent from the address that the request was sent to.
func TestBatches(t *testing.T) {
	for _, c := range []struct{ network, bound, server, other, foreign string }{
		{"udp", "", "127.0.0.2", "127.0.0.3", "192.0.2.1"},
		{"udp", "", "::1", "::1", "2001:db8::1"},
		{"udp4", "0.0.0.0", "127.0.0.2", "127.0.0.3", "192.0.2.1"},
		{"udp6", "::", "::1", "::1", "2001:db8::1"},
	} {
		t.Run(c.network+" "+c.server, func(t *testing.T) {
			testenv.NeedLoopback(t, c.server)
			r := newRig(t)
			server, at := r.udp(c.network, net.JoinHostPort(c.bound, "0"))
			client, from := r.udp("udp", net.JoinHostPort(c.other, "0"))
			to := netip.AddrPortFrom(netip.MustParseAddr(c.server), at.Port())
			out := []api.Message{
				{Buffers: [][]byte{[]byte("o"), []byte("ne")}, Addr: to},
				{Addr: to},
				{Buffers: [][]byte{[]byte("three")}, Addr: to},
			}
			if n, err := client.WriteBatch(out); n != 3 || err != nil {
				t.Fatal(n, err)
			}
			in := make([]api.Message, 4)
			for i := range in {
				in[i].Buffers = [][]byte{make([]byte, 2), make([]byte, 2)}
			}
			if n, err := server.ReadBatch(in); n != 3 || err != nil {
				t.Fatal(n, err)
			}
			for i, want := range []string{"one", "", "thre"} {
				m := in[i]
				if got := string(bytes.Join(m.Buffers, nil)[:m.N]); got != want || m.Truncated != (i == 2) ||
					m.Addr != from || m.Local != to.Addr() {
					t.Errorf("message %d: %q, %+v", i, got, m)
				}
			}
			must1(server.WriteBatch(in[:1]))
			if _, answered, err := client.ReadFromUDPAddrPort(make([]byte, 4)); answered != to || err != nil {
				t.Errorf("the answer is from %v, want %v: %v", answered, to, err)
			}
			if _, err := server.WriteToFrom(nil, from, netip.MustParseAddr(c.foreign)); !errors.Is(err, syscall.EADDRNOTAVAIL) {
				t.Errorf("from an address that is not ours: %v", err)
			}
		})
	}
}

// On a machine without IPv6, sockets of api.TCP and api.UDP are IPv4 sockets.
func TestWithoutIPv6(t *testing.T) {
	sockets := New().(*transport)
	sockets.lacksIPv6.Store(true) // as after EAFNOSUPPORT
	lib := api.New(sockets, api.Config{})
	defer lib.Exit()
	ln := must1(lib.Net().Listen("tcp", ":0"))
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	c := must1(lib.Net().Dial("tcp", "127.0.0.1:"+port))
	defer c.Close()
	if got := must1(ln.Accept()).RemoteAddr().String(); got != c.LocalAddr().String() {
		t.Errorf("accepted from %s, want %s", got, c.LocalAddr())
	}
	if _, err := lib.Net().Dial("tcp", "[::1]:"+port); !errors.Is(err, syscall.EAFNOSUPPORT) {
		t.Errorf("an address of IPv6: %v", err)
	}
}

// If no descriptor is left, ops that need one fail with EMFILE instead of waiting for ever.
func TestWithoutDescriptors(t *testing.T) {
	r := newRig(t)
	udp := must1(r.lib.Socket(api.UDP)) // the poller is started by the first op that waits
	var old syscall.Rlimit
	must(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old))
	next := must1(os.Open(os.DevNull))
	defer next.Close()
	few := old
	few.Cur = uint64(next.Fd())
	must(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few))
	defer func() { must(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)) }()
	if c := r.wait(r.lib.Pop(udp)); !errors.Is(c.Err, syscall.EMFILE) {
		t.Errorf("a pop that would wait: %v", c.Err)
	}
	if _, err := r.lib.Socket(api.UDP); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("a socket: %v", err)
	}
	if _, err := Open(netip.MustParseAddr("127.0.0.1")); !errors.Is(err, syscall.EMFILE) || strings.Contains(err.Error(), "does not have") {
		t.Errorf("a host: %v", err)
	}
}

// A long push is sent in pieces, so that other sockets are served in between.
func TestLongPush(t *testing.T) {
	r := newRig(t)
	ln := must1(r.lib.Socket(api.TCP))
	must(r.lib.Bind(ln, netip.MustParseAddrPort("127.0.0.1:0")))
	must(r.lib.Listen(ln, 1))
	far := must1(net.Dial("tcp", must1(r.lib.LocalAddr(ln)).String()))
	defer far.Close()
	accepted := r.wait(r.lib.Accept(ln)).New
	push := must1(r.lib.Push(accepted, api.SGAOf(make([]byte, bulkSize))))
	must1(io.ReadFull(far, make([]byte, bulkSize)))
	if c := r.wait(push, nil); c.Err != nil || c.N != bulkSize {
		t.Errorf("the push: %d bytes, %v", c.N, c.Err)
	}
}

// A datagram with more buffers than one system call may have is sent whole, or fails with
// EMSGSIZE.
func TestDatagramOfManyBuffers(t *testing.T) {
	r := newRig(t)
	in, addr := r.udp("udp", "127.0.0.1:0")
	qd := must1(r.lib.Socket(api.UDP))
	segs := make([][]byte, 3*maxSegments)
	for i := range segs {
		segs[i] = []byte{byte(i)}
	}
	if c := r.wait(r.lib.PushTo(qd, api.SGAOf(segs...), addr)); c.Err != nil || c.N != len(segs) {
		t.Errorf("the push: %d bytes, %v", c.N, c.Err)
	}
	p := make([]byte, 2*len(segs))
	if n, _, err := in.ReadFrom(p); err != nil || !bytes.Equal(p[:n], bytes.Join(segs, nil)) {
		t.Errorf("%d bytes came, %v", n, err)
	}
	for i := range segs {
		segs[i] = make([]byte, 100)
	}
	if c := r.wait(r.lib.PushTo(qd, api.SGAOf(segs...), addr)); !errors.Is(c.Err, syscall.EMSGSIZE) {
		t.Errorf("too much: %v", c.Err)
	}
}
