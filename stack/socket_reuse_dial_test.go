package stack

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// dial replaces the pair's connection by one that the server dials, and returns the server's socket.
// prepare is called before the connect.
func (p quietPair) dial(prepare func(api.QD)) (s *socket) {
	to := netip.MustParseAddrPort("10.0.0.1:9")
	ln, err := p.client.Socket(api.TCP)
	p.must(err)
	defer p.client.Close(ln)
	p.must(p.client.SetOption(ln, api.ReuseAddr(true)))
	p.must(p.client.Bind(ln, to))
	p.must(p.client.Listen(ln, 1))
	p.far, err = p.server.Socket(api.TCP)
	p.must(err)
	prepare(p.far)
	connect := p.token(p.server.Connect(p.far, to))
	p.turnUntil(func() bool {
		s = p.host.newestSocket()
		return p.server.Stats().Pending == 0
	})
	p.wait(p.server, connect)
	p.near = p.wait(p.client, p.token(p.client.Accept(ln))).New
	return s
}

func TestDialedSocketIsReusedUnlessBound(t *testing.T) {
	for _, isBound := range []bool{false, true} {
		p := newQuietPair(t)
		var isSpare bool
		for range 5 { // a close that meets the poller's turn needs an op
			s := p.dial(func(qd api.QD) {
				if isBound {
					p.must(p.server.Bind(qd, netip.MustParseAddrPort("0.0.0.0:0")))
				}
			})
			p.must(p.server.Close(p.far))
			isSpare = p.closeClient(s) || isSpare
		}
		var kinds int
		p.loop.Do(func() { kinds = len(p.host.own.sockets.spareKinds) })
		if isSpare == isBound || (kinds == 1) == isBound {
			t.Errorf("bound: %v; a socket was kept: %v; %d kinds are kept", isBound, isSpare, kinds)
		}
	}
}

// Three connections receive their peer's last FIN in one turn. A server lets all three ACKs wait for
// other segments. A client lets only one wait, so that the other flows can be reused.
func TestLastAcksOfDialsDoNotPileUp(t *testing.T) {
	for want, open := range map[int]func(quietPair) *socket{
		1: func(p quietPair) *socket { return p.dial(func(api.QD) {}) },
		3: quietPair.reconnect,
	} {
		p, most := newQuietPair(t), 0
		for range 5 { // a turn between two FINs sends the ACKs that wait
			var last *socket
			var peers []api.QD
			for range 3 {
				last = open(p)
				p.must(p.server.Shutdown(p.far, api.ShutWrite))
				p.wait(p.client, p.token(p.client.Pop(p.near)))
				peers = append(peers, p.near)
			}
			for _, qd := range peers {
				p.must(p.client.Close(qd))
			}
			p.turnUntil(func() bool {
				most = max(most, *private[int](&p.host.own.flows, "numPendingAcks"))
				return last.conn.hasEnded()
			})
		}
		if min(most, 3) != want { // the ACKs of earlier rounds may still wait too
			t.Errorf("up to %d ACKs have waited, want %d", most, want)
		}
	}
}

// A turn for each new socket would keep a busy client from batching anything.
func TestNewSocketNeedsNoTurn(t *testing.T) {
	c := newTestPeer(t, Config{}, "IPv4")
	c.h.own.loop.AllowDeferring(true) // as on a host with the machine's clock
	c.s.Write([]byte("deferred"), direct.Later, false)
	socket := submit(c.h, api.Request{Kind: api.KindSocket, Network: api.TCP})
	if c.deliver(); c.sent() > 0 {
		t.Error("the new socket has flushed another connection's write")
	}
	if r := c.result(socket); r.NewSock == nil {
		t.Errorf("there is no socket: %v", r.Err)
	}
}

// The calls of a batch may overtake a connect of another queue, but not one of their own queue. A
// connect that repeats a canceled one is the hard case, because its socket may have bytes already.
func TestConnectCompletesBeforeTheCallsOfItsQueue(t *testing.T) {
	for _, ops := range [][]api.Opcode{{api.OpPop}, {api.OpPush}, {api.OpPush, api.OpPop}, {api.OpPop, api.OpPush}} {
		p := newQuietPair(t)
		to := netip.MustParseAddrPort("10.0.0.1:9")
		ln, err := p.client.Net().Listen("tcp", to.String())
		p.must(err)
		var qd api.QD
		var peer net.Conn
		for isCanceled := false; !isCanceled; { // the handshake may be faster
			qd, err = p.server.Socket(api.TCP)
			p.must(err)
			id := p.token(p.server.Connect(qd, to))
			p.must(p.server.Cancel(id))
			p.turnUntil(func() bool { return p.host.newestSocket().flow != nil && p.server.Stats().Pending == 0 })
			c, _ := p.server.Wait(t.Context(), id)
			isCanceled = c.Err != nil
			peer, err = ln.Accept()
			p.must(err)
		}
		io.WriteString(peer, "hello")
		p.turnUntil(func() bool { return p.host.newestSocket().flow.Unread() > 0 })

		subs := []api.Submission{{Op: api.OpConnect, QD: qd, Addr: to}}
		for _, op := range ops {
			subs = append(subs, api.Submission{Op: op, QD: qd, SGA: api.SGAOf([]byte("?"))})
		}
		p.must(p.server.SubmitAll(subs))
		for i := range subs {
			var done [1]api.Completion
			p.server.WaitNext(t.Context(), done[:])
			if c := done[0]; (c.Op == api.OpConnect) != (i == 0) || c.Err != nil {
				t.Errorf("connect and %v: completion %d is of %v, with the error %v", ops, i, c.Op, c.Err)
			}
		}
	}
}

// Several goroutines dial, and end their connections in every way. A new queue must not get the bytes,
// options, timers or user data of an earlier one, whose descriptor and tokens must reach nothing.
func TestDialedSocketsStartClean(t *testing.T) {
	for _, cores := range []int{1, 2} {
		t.Run(fmt.Sprint(cores, " cores"), func(t *testing.T) {
			s := &reusingServer{reusePair: newReusePair(t, cores), numbers: map[*socket]uint64{}}
			var echoes, dialers sync.WaitGroup
			for _, lib := range []*api.LibOS{s.client, s.server} {
				ln, err := lib.Net().Listen("tcp", ":8")
				s.must(err)
				echoes.Go(func() {
					for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
						echoes.Go(func() { io.Copy(c, c); c.Close() })
					}
				})
			}
			for i, lib := range append(s.server.PerCore(), s.server, s.server) {
				d := &randomDialer{reusingServer: s, lib: lib, r: rand.New(rand.NewPCG(1, uint64(i)))}
				dialers.Go(d.run)
			}
			dialers.Wait()
			s.server.Exit()
			s.client.Exit()
			echoes.Wait()
		})
	}
}

// unusualOptions has no default value.
var unusualOptions = []api.Option{
	api.NoDelay(false), api.TTL(7), api.DSCP(10), api.UserTimeout(time.Hour), api.Linger(0),
	api.KeepAlive{On: true, Idle: time.Hour, Interval: time.Hour, Count: 2},
}

type randomDialer struct {
	*reusingServer
	lib *api.LibOS
	r   *rand.Rand

	oldQueue api.QD    // the last queue that was closed after an echo
	oldToken api.Token // one of its tokens, whose completion has not been read
}

func (d *randomDialer) run() {
	for i := 0; !d.isOver(); i++ {
		qd, err := d.lib.Socket(api.TCP)
		if err != nil || i == 5000 {
			d.Errorf("socket %d, after %d reuses: %v", i, d.reuses.Load(), err)
			return
		}
		d.checkOptions(qd, nil)
		if set := d.setOptions(qd); d.connect(qd) {
			d.countReuses()
			d.checkOptions(qd, set)
			d.setOptions(qd)
			d.echo(qd)
			d.oldQueue, d.oldToken = qd, d.lastCall(qd)
		}
		d.lib.Close(qd)
	}
}

func (d *randomDialer) result(id api.Token, err error) api.Completion {
	if err != nil {
		return api.Completion{Err: err}
	}
	c, _ := d.lib.Wait(d.Context(), id)
	return c
}

// connect connects qd to an echo on either host, or makes a dial fail and returns false.
func (d *randomDialer) connect(qd api.QD) (isConnected bool) {
	to := netip.MustParseAddrPort([]string{"10.0.0.1:8", "10.0.0.1:8", "10.0.0.2:8"}[d.r.IntN(3)])
	switch d.r.IntN(10) {
	case 0:
		if c := d.result(d.lib.Connect(qd, netip.AddrPortFrom(to.Addr(), 1))); !errors.Is(c.Err, syscall.ECONNREFUSED) {
			d.Errorf("a dial of a closed port: %v", c.Err)
		}
		return false
	case 1: // the close meets the handshake, or its end
		id, _ := d.lib.Connect(qd, to)
		d.lib.Drop(id)
		time.Sleep(time.Duration(d.r.IntN(50)) * time.Microsecond)
		return false
	case 2:
		d.lib.Bind(qd, netip.MustParseAddrPort("0.0.0.0:0"))
	case 3:
		d.lib.Bind(qd, netip.MustParseAddrPort("10.9.9.9:0")) // fails
	}
	id, err := d.lib.Connect(qd, to)
	if d.r.IntN(10) == 0 {
		d.lib.Cancel(id)
	}
	c := d.result(id, err)
	for errors.Is(c.Err, syscall.ECANCELED) || errors.Is(c.Err, syscall.EALREADY) {
		time.Sleep(100 * time.Microsecond)
		c = d.result(d.lib.Connect(qd, to))
	}
	if c.Err != nil || c.UserData != nil {
		d.Errorf("a connect has the error %v and the user data %v", c.Err, c.UserData)
	}
	return c.Err == nil
}

// echo sends random bytes and checks their echo. In between, it uses what remains of the old queue.
func (d *randomDialer) echo(qd api.QD) {
	d.lib.SetUserData(qd, qd)
	sent := fmt.Append(bytes.Repeat([]byte{byte(qd)}, d.r.IntN(1<<d.r.IntN(15))), d.r.Uint64())
	pop, err := d.lib.Pop(qd)
	d.useOldQueue()
	d.result(d.lib.Push(qd, api.SGAOf(sent)))
	var got []byte
	for c := d.result(pop, err); ; c = d.result(d.lib.Pop(qd)) {
		got = append(got, bytes.Join(c.SGA.Segs, nil)...)
		c.SGA.Free()
		if c.N == 0 || c.UserData != qd || !bytes.HasPrefix(sent, got) {
			d.Errorf("after %d of %d bytes, a pop has other bytes or %+v", len(got), len(sent), c)
			return
		}
		if len(got) == len(sent) {
			return
		}
	}
}

func (d *randomDialer) useOldQueue() {
	if d.oldQueue == 0 {
		return
	}
	_, err := d.lib.Push(d.oldQueue, api.SGAOf([]byte("stale")))
	if !errors.Is(err, syscall.EBADF) || !errors.Is(d.lib.Close(d.oldQueue), syscall.EBADF) {
		d.Error("a closed descriptor works")
	}
	d.lib.Cancel(d.oldToken)
	if c := d.result(d.oldToken, nil); c.QD != d.oldQueue || c.UserData != d.oldQueue {
		d.Errorf("the token of the closed queue %v has %+v", d.oldQueue, c)
	}
}

// lastCall returns a token, whose completion is read when the socket may have a new owner.
func (d *randomDialer) lastCall(qd api.QD) (id api.Token) {
	switch d.r.IntN(5) {
	case 0:
		id, _ = d.lib.Timer(qd, time.Hour)
	case 1:
		id, _ = d.lib.Pop(qd)
	case 2: // the response meets a closed socket
		id, _ = d.lib.Push(qd, api.SGAOf([]byte("late")))
	case 3:
		id, _ = d.lib.GracefulClose(qd, time.Second)
	case 4:
		id, _ = d.lib.AsyncClose(qd)
	}
	return id
}

// setOptions sets a few of unusualOptions, and returns them.
func (d *randomDialer) setOptions(qd api.QD) (set []api.Option) {
	for _, o := range unusualOptions {
		if d.r.IntN(12) == 0 {
			d.lib.SetOption(qd, o)
			set = append(set, o)
		}
	}
	return set
}

// checkOptions checks that of unusualOptions, qd has exactly those in want.
func (d *randomDialer) checkOptions(qd api.QD, want []api.Option) {
	for _, o := range unusualOptions {
		if got, err := d.lib.Option(qd, o); err != nil || (got == o) != slices.Contains(want, o) {
			d.Errorf("a queue that has set %v has the option %T %v: %v", want, got, got, err)
		}
	}
}
