package kernel

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/internal/testutil/transporttest"
)

func TestPortableTransport(t *testing.T) {
	transporttest.Run(t, func(*testing.T) (server, client api.Transport, addr netip.Addr) {
		return newPortable(), newPortable(), loopback.Addr()
	})
}

// loopback is a free port of this host.
var loopback = netip.MustParseAddrPort("127.0.0.1:0")

// A portableTest has the queue API of a portable transport.
type portableTest struct {
	*testing.T
	*api.LibOS
}

func newPortableTest(t *testing.T) portableTest {
	l := api.New(newPortable(), api.Config{Strict: true})
	t.Cleanup(func() { l.Exit() })
	return portableTest{t, l}
}

// wait returns the completion of an op that was just submitted.
func (t portableTest) wait(id api.Token, err error) api.Completion {
	t.Helper()
	must(err)
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	c, err := t.Wait(ctx, id)
	must(err)
	return c
}

// bound returns a socket with an address.
func (t portableTest) bound(n api.Network) (api.QD, netip.AddrPort) {
	t.Helper()
	qd, err := t.Socket(n)
	must(err)
	must(t.Bind(qd, loopback))
	addr, err := t.LocalAddr(qd)
	must(err)
	return qd, addr
}

func (t portableTest) pair() (server, client api.QD) {
	t.Helper()
	ln, addr := t.bound(api.TCP)
	must(t.Listen(ln, 1))
	client, _ = t.bound(api.TCP)
	must(t.wait(t.Connect(client, addr)).Err)
	return t.wait(t.Accept(ln)).New, client
}

// rest reads until the stream ends. It returns the number of bytes, and the error that ended it.
func (t portableTest) rest(qd api.QD) (n int, err error) {
	t.Helper()
	for {
		c := t.wait(t.Pop(qd))
		if c.Err != nil || c.EOF {
			return n, c.Err
		}
		n += c.N
		c.SGA.Free()
	}
}

// large is more than a connection's buffers hold.
const large = 16 << 20

func TestPortableBind(t *testing.T) {
	for _, n := range []api.Network{api.TCP, api.UDP} {
		t.Run(n.String(), func(t *testing.T) {
			p := newPortableTest(t)
			qd, addr := p.bound(n)
			if addr.Port() == 0 {
				t.Error("the port is not known after the bind")
			}
			other, err := p.Socket(n)
			must(err)
			if err := p.Bind(other, addr); !errors.Is(err, syscall.EADDRINUSE) {
				t.Errorf("bind to a port that is taken: %v", err)
			}
			if err := p.Bind(qd, loopback); !errors.Is(err, syscall.EINVAL) {
				t.Errorf("the second bind: %v", err)
			}
		})
	}
}

// The listener that reserves a stream's port must not prevent a connect from that port.
func TestPortableConnectsFromItsAddress(t *testing.T) {
	p := newPortableTest(t)
	ln, addr := p.bound(api.TCP)
	must(p.Listen(ln, 1))
	client, from := p.bound(api.TCP)
	must(p.wait(p.Connect(client, addr)).Err)
	if c := p.wait(p.Accept(ln)); c.From != from {
		t.Errorf("the connection is from %v, want %v", c.From, from)
	}
}

func TestPortableEndFollowsWrites(t *testing.T) {
	p := newPortableTest(t)
	server, client := p.pair()
	push, err := p.Push(client, api.SGAOf(make([]byte, large)))
	must(err)
	must(p.Shutdown(client, api.ShutWrite))
	late, err := p.Push(client, api.SGAOf([]byte("late")))
	must(err)
	if n, err := p.rest(server); n != large || err != nil {
		t.Errorf("the peer read %d of %d bytes, %v", n, large, err)
	}
	if c := p.wait(push, nil); c.Err != nil || c.N != large {
		t.Errorf("the push: %d bytes, %v", c.N, c.Err)
	}
	if c := p.wait(late, nil); !errors.Is(c.Err, syscall.EPIPE) {
		t.Errorf("a push after the shutdown: %v", c.Err)
	}
}

// A write after the end of the stream fails, and the close after it does not reset.
func TestPortableCloseAfterShutdown(t *testing.T) {
	const size = 200 << 10 // more than the peer's receive buffer, and less than both buffers together
	p := newPortableTest(t)
	server, client := p.pair()
	must(p.wait(p.Push(client, api.SGAOf(make([]byte, size)))).Err)
	must(p.Shutdown(client, api.ShutWrite))
	late, err := p.Push(client, api.SGAOf([]byte("late")))
	must(err)
	must(p.Close(client))
	if n, err := p.rest(server); n != size || err != nil {
		t.Errorf("the peer read %d of %d bytes, %v", n, size, err)
	}
	if c := p.wait(late, nil); !errors.Is(c.Err, syscall.EPIPE) {
		t.Errorf("a push after the shutdown: %v", c.Err)
	}
}

// If the peer read a regular end of the stream, it would take the part that it has for the
// whole. So a close that cuts off a write resets the connection.
func TestPortableCloseResetsWhatItCutsOff(t *testing.T) {
	p := newPortableTest(t)
	server, client := p.pair()
	push, err := p.Push(client, api.SGAOf(make([]byte, large)))
	must(err)
	must(p.Close(client))
	if c := p.wait(push, nil); !errors.Is(c.Err, syscall.ECANCELED) {
		t.Errorf("the push: %v", c.Err)
	}
	if n, err := p.rest(server); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("after %d bytes the stream ended with %v", n, err)
	}
}

func TestPortableLinger(t *testing.T) {
	p := newPortableTest(t)
	server, client := p.pair()
	must(p.SetOption(client, api.Linger(time.Hour)))
	push, err := p.Push(client, api.SGAOf(make([]byte, large)))
	must(err)
	done, err := p.AsyncClose(client)
	must(err)
	if n, err := p.rest(server); n != large || err != nil {
		t.Errorf("the peer read %d of %d bytes, %v", n, large, err)
	}
	for _, id := range []api.Token{push, done} {
		if c := p.wait(id, nil); c.Err != nil {
			t.Errorf("%v: %v", c.Op, c.Err)
		}
	}
}

// A datagram socket can be connected after its bind, and can change its peer.
func TestPortableDatagramPeers(t *testing.T) {
	p := newPortableTest(t)
	qd, addr := p.bound(api.UDP)
	stranger, _ := p.bound(api.UDP)
	for range 2 {
		peer, at := p.bound(api.UDP)
		must(p.wait(p.Connect(qd, at)).Err)
		must(p.wait(p.PushTo(stranger, api.SGAOf([]byte("stranger")), addr)).Err)
		must(p.wait(p.PushTo(peer, api.SGAOf([]byte("peer")), addr)).Err)
		if c := p.wait(p.Pop(qd)); c.From != at {
			t.Errorf("a datagram from %v, want %v", c.From, at)
		}
		must(p.wait(p.Push(qd, api.SGAOf([]byte("answer")))).Err)
		if c := p.wait(p.Pop(peer)); c.From != addr {
			t.Errorf("the answer is from %v, want %v", c.From, addr)
		}
	}
}

// A read waits for the socket to be bound.
func TestPortableDatagramsAfterBind(t *testing.T) {
	p := newPortableTest(t)
	qd, err := p.Socket(api.UDP)
	must(err)
	pop, err := p.Pop(qd)
	must(err)
	must(p.Bind(qd, loopback))
	addr, err := p.LocalAddr(qd)
	must(err)
	other, _ := p.bound(api.UDP)
	must(p.wait(p.PushTo(other, api.SGAOf([]byte("x")), addr)).Err)
	if c := p.wait(pop, nil); c.Err != nil || c.N != 1 {
		t.Errorf("%+v", c)
	}
}

func TestPortableDatagramBatch(t *testing.T) {
	p := newPortableTest(t)
	server, addr := p.bound(api.UDP)
	client, from := p.bound(api.UDP)
	out := []api.Message{
		{Buffers: [][]byte{[]byte("on"), []byte("e")}, Addr: addr},
		{Buffers: [][]byte{[]byte("three")}, Addr: addr, Local: from.Addr()},
		{Addr: addr, Local: netip.MustParseAddr("127.0.0.2")},
	}
	if c := p.wait(p.PushBatch(client, out)); c.N != 2 || !errors.Is(c.Err, syscall.EOPNOTSUPP) {
		t.Errorf("sent %d, %v", c.N, c.Err)
	}
	for _, want := range []struct {
		text string
		long bool
	}{{"one", false}, {"thr", true}} {
		in := []api.Message{{Buffers: [][]byte{make([]byte, 3)}}, {Buffers: [][]byte{make([]byte, 3)}}}
		c := p.wait(p.PopBatch(server, in))
		m := in[0]
		if c.N != 1 || c.Err != nil || string(m.Buffers[0][:m.N]) != want.text || m.Truncated != want.long || m.Addr != from || m.Local != addr.Addr() {
			t.Errorf("received %d, %v: %+v", c.N, c.Err, m)
		}
	}
}

// The test sends no multicast packets. It detects a membership by the failure of a second join.
func TestPortableDatagramGroups(t *testing.T) {
	testenv.NeedLoopback(t, "::1")
	p := newPortableTest(t)
	interfaces, err := net.Interfaces()
	must(err)
	i := slices.IndexFunc(interfaces, func(i net.Interface) bool { return i.Flags&net.FlagLoopback != 0 })
	group := netip.MustParseAddr("ff02::1234").WithZone(interfaces[i].Name)
	qd, err := p.Socket(api.UDP)
	must(err)
	must(p.Join(qd, group))
	if p.Join(qd, group) == nil {
		t.Error("the socket has joined twice")
	}
	must(p.Leave(qd, group))
	if p.Leave(qd, group) == nil {
		t.Error("the socket has left twice")
	}
}

// Options that are set before the bind are applied by it.
func TestPortableDatagramOptions(t *testing.T) {
	p := newPortable().(*portable)
	defer p.Close()
	s := p.add(api.UDP4)
	if _, err := s.option(api.TTL(0)); err != syscall.ENOTCONN {
		t.Errorf("the system's TTL, before there is a socket: %v", err)
	}
	for _, o := range []api.Option{api.TTL(7), api.MulticastTTL(8)} {
		if err := s.setOption(o); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.bind(loopback); err != nil {
		t.Fatal(err)
	}
	raw, _ := s.raw()
	for o, want := range map[sockopt]int{
		{syscall.IPPROTO_IP, syscall.IP_TTL}:           7,
		{syscall.IPPROTO_IP, syscall.IP_MULTICAST_TTL}: 8,
		{syscall.SOL_SOCKET, syscall.SO_BROADCAST}:     0, // package net switches it on
	} {
		if got, err := raw.get(o); got != want || err != nil {
			t.Errorf("option %+v is %d, %v, want %d", o, got, err, want)
		}
	}
	if size, err := s.option(api.ReadBuffer(0)); size.(api.ReadBuffer) <= 0 || err != nil {
		t.Errorf("the system's buffer: %v, %v", size, err)
	}
	if err := s.setOption(api.DontFragment(true)); err != syscall.ENOPROTOOPT {
		t.Errorf("an option that package net lacks: %v", err)
	}
}

func TestPortableErrors(t *testing.T) {
	for number, want := range map[syscall.Errno]error{10061: syscall.ECONNREFUSED, 10058: syscall.EPIPE, syscall.EACCES: syscall.EACCES} {
		err := &net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", number)}
		if got := portableError(err); got != want {
			t.Errorf("%d became %v, want %v", uint(number), got, want)
		}
	}
}

// The end of a datagram socket's writes is no datagram, also if a write is pending.
func TestPortableDatagramShutdown(t *testing.T) {
	p := newPortableTest(t)
	peer, at := p.bound(api.UDP)
	sockets := newPortable().(*portable)
	defer sockets.Close()
	s := sockets.add(api.UDP)
	execute := func(r api.Request) chan error {
		op, done := api.NewOp(), make(chan error, 1)
		op.Request, op.Done = r, func(op *api.Op) { done <- op.Err }
		s.execute(op)
		return done
	}
	sockets.mu.Lock() // so that the first write is pending during the shutdown
	must(<-execute(api.Request{Kind: api.KindConnect, Addr: at}))
	first := execute(api.Request{Kind: api.KindWrite, Bufs: [][]byte{[]byte("first")}})
	must(<-execute(api.Request{Kind: api.KindShutdown, How: api.ShutWrite, Whole: true}))
	late := execute(api.Request{Kind: api.KindWrite, Bufs: [][]byte{[]byte("late")}})
	sockets.mu.Unlock()
	must(<-first)
	if err := <-late; err != syscall.EPIPE {
		t.Errorf("a write after the shutdown: %v", err)
	}
	other, _ := p.bound(api.UDP)
	must(p.wait(p.PushTo(other, api.SGAOf([]byte("end")), at)).Err)
	for {
		c := p.wait(p.Pop(peer))
		got := string(c.SGA.Append(nil))
		c.SGA.Free()
		if got == "end" {
			return
		}
		if got != "first" {
			t.Errorf("the peer got %q", got)
		}
	}
}

// A goroutine sends the datagrams, so they are still pending when the next connect begins.
func TestPortableDatagramsPrecedeALaterConnect(t *testing.T) {
	p := newPortableTest(t)
	sender := must1(p.Socket(api.UDP))
	receivers := []api.QD{must1(p.Socket(api.UDP)), must1(p.Socket(api.UDP))}
	const count = 20
	var subs []api.Submission
	for i, qd := range receivers {
		must(p.Bind(qd, loopback))
		subs = append(subs, api.Submission{Op: api.OpConnect, QD: sender, Addr: must1(p.LocalAddr(qd))})
		for range count {
			subs = append(subs, api.Submission{Op: api.OpPush, QD: sender, SGA: api.SGAOf(make([]byte, i))})
		}
	}
	must(p.SubmitAll(subs))
	for i, qd := range slices.Backward(receivers) {
		for range count {
			c := p.wait(p.Pop(qd))
			c.SGA.Free()
			if c.N != i || c.Err != nil {
				t.Fatalf("receiver %d got a datagram for receiver %d, %v", i, c.N, c.Err)
			}
		}
	}
}
