package transporttest

import (
	"context"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// These cases check what the queue API builds from a transport's ops and clock.

// A queue is one end of a connection in the queue API.
type queue struct {
	*api.LibOS
	e  *env
	qd api.QD
}

// onQueues returns a case that runs test on a connection in the queue API, and then checks that no
// memory and no operation is left.
func onQueues(test func(server, client queue)) func(*env) {
	return func(e *env) {
		server := queue{LibOS: api.New(e.server, api.Config{Strict: true}), e: e}
		client := queue{LibOS: api.New(e.client, api.Config{Strict: true}), e: e}
		defer client.exit()
		defer server.exit()
		ln, addr := server.listen()
		accept := server.started(server.Accept(ln))
		client.qd = client.open(api.TCP)
		client.succeeds(client.started(client.Connect(client.qd, addr)))
		server.qd = server.succeeds(accept).New
		test(server, client)
	}
}

func (e *env) check(err error) {
	e.Helper()
	if err != nil {
		e.Fatal(err)
	}
}

func (q queue) exit() {
	q.e.check(q.Exit())
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	for c := range q.Completions(ctx) {
		c.SGA.Free()
	}
	if s := q.Stats(); s.Pending != 0 || s.SGAs != 0 {
		q.e.Errorf("after Exit: %+v", s)
	}
}

func (q queue) open(n api.Network) api.QD {
	q.e.Helper()
	qd, err := q.Socket(n)
	q.e.check(err)
	return qd
}

func (q queue) listen() (api.QD, netip.AddrPort) {
	q.e.Helper()
	ln := q.open(api.TCP)
	q.e.check(q.Bind(ln, netip.AddrPortFrom(q.e.addr, 0)))
	q.e.check(q.Listen(ln, 8))
	addr, err := q.LocalAddr(ln)
	q.e.check(err)
	return ln, addr
}

func (q queue) started(id api.Token, err error) api.Token {
	q.e.Helper()
	q.e.check(err)
	return id
}

func (q queue) wait(id api.Token) api.Completion {
	q.e.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	c, err := q.Wait(ctx, id)
	q.e.check(err)
	return c
}

func (q queue) succeeds(id api.Token) api.Completion {
	q.e.Helper()
	c := q.wait(id)
	q.e.check(c.Err)
	return c
}

// popAll pops until the stream ends, and returns the number of bytes and the error.
func (q queue) popAll() (n int, err error) {
	q.e.Helper()
	for {
		c := q.wait(q.started(q.Pop(q.qd)))
		n += c.N
		c.SGA.Free()
		if c.EOF || c.Err != nil {
			return n, c.Err
		}
	}
}

func (q queue) wantBytesAndEOF(want int) {
	q.e.Helper()
	if n, err := q.popAll(); n != want || err != nil {
		q.e.Errorf("received %d of %d bytes, then %v", n, want, err)
	}
}

// large is more than the buffers of a new connection hold. No test writes to it.
var large = make([]byte, 6<<20)

func userData(server, client queue) {
	e := server.e
	value := new(int)
	e.check(server.SetUserData(server.qd, value))
	if c := client.succeeds(client.started(client.Push(client.qd, api.SGAOf([]byte("a"))))); c.UserData != nil {
		e.Errorf("a queue without a value has %v", c.UserData)
	}
	pop := server.succeeds(server.started(server.Pop(server.qd)))
	all := []api.Completion{pop}
	for _, id := range []api.Token{
		server.started(server.Push(server.qd, pop.SGA)),
		server.started(server.Pop(server.qd)),
		server.started(server.Timer(server.qd, time.Hour)),
		server.started(server.AsyncClose(server.qd)),
	} {
		all = append(all, server.wait(id))
	}
	pop.SGA.Free()
	for _, c := range all {
		if c.UserData != value {
			e.Errorf("the completion of a %v has the value %v", c.Op, c.UserData)
		}
	}
}

func timers(server, _ queue) {
	e := server.e
	const delay = 2 * time.Millisecond
	canceled := server.started(server.Timer(0, time.Hour))
	dropped := server.started(server.Timer(0, time.Hour))
	begin := time.Now()
	first := server.started(server.Timer(server.qd, delay))
	second := server.started(server.Timer(0, 2*delay))
	e.check(server.Cancel(canceled))
	e.check(server.Drop(dropped))
	e.fails("a canceled timer", server.wait(canceled).Err, syscall.ECANCELED)

	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	i, c, err := server.WaitAny(ctx, []api.Token{second, first})
	e.check(err)
	if i != 1 || c.Op != api.OpTimer || c.QD != server.qd || c.Err != nil {
		e.Fatalf("the first completion is %+v", c)
	}
	server.succeeds(second)
	if passed := time.Since(begin); passed < 2*delay {
		e.Errorf("a timer of %v has completed after %v", 2*delay, passed)
	}
	server.succeeds(server.started(server.Timer(0, 0)))
	if s := server.Stats(); s.Pending != 0 || s.Unclaimed != 0 {
		e.Errorf("operations are left: %+v", s)
	}
}

func timersEnd(server, _ queue) {
	e := server.e
	ofQueue := server.started(server.Timer(server.qd, time.Hour))
	ofNone := server.started(server.Timer(0, time.Hour))
	e.check(server.Close(server.qd))
	e.fails("the timer of a closed queue", server.wait(ofQueue).Err, syscall.ECANCELED)
	if n := server.Stats().Pending; n != 1 {
		e.Errorf("%d timers are pending, want 1", n)
	}
	e.check(server.Exit())
	e.fails("a timer after Exit", server.wait(ofNone).Err, syscall.ECANCELED)
}

func pushAndClose(server, client queue) {
	subs := []api.Submission{
		{Op: api.OpPush, QD: server.qd, SGA: api.SGAOf(large)},
		{Op: api.OpClose, QD: server.qd},
	}
	_, err := server.Submit(subs)
	server.e.check(err)
	client.wantBytesAndEOF(len(large))
	server.succeeds(subs[0].Token)
	server.succeeds(subs[1].Token)
}

// The client reads only after it has written more than the buffers hold, and the server pops none of it.
func gracefulClose(server, client queue) {
	request := client.started(client.Push(client.qd, api.SGAOf(large)))
	response := server.started(server.Push(server.qd, api.SGAOf(large)))
	closing := server.started(server.GracefulClose(server.qd, time.Hour))
	client.succeeds(request)
	client.wantBytesAndEOF(len(large))
	server.e.check(client.Close(client.qd))
	server.succeeds(response)
	server.succeeds(closing)
}

func gracefulCloseAfterShutRead(server, client queue) {
	server.e.check(server.Shutdown(server.qd, api.ShutRead))
	server.wantBytesAndEOF(0)
	server.succeeds(server.started(server.Push(server.qd, api.SGAOf(large[:100]))))
	closing := server.started(server.GracefulClose(server.qd, time.Hour))
	client.succeeds(client.started(client.Push(client.qd, api.SGAOf(large))))
	client.wantBytesAndEOF(100)
	server.e.check(client.Close(client.qd))
	server.succeeds(closing)
}

func gracefulCloseCutOff(server, client queue) {
	e := server.e
	push := server.started(server.Push(server.qd, api.SGAOf(slices.Repeat([][]byte{large}, 10)...)))
	client.succeeds(client.started(client.Pop(client.qd))).SGA.Free() // so the push has begun
	closing := server.started(server.GracefulClose(server.qd, time.Millisecond))
	e.fails("the close", server.wait(closing).Err, syscall.ETIMEDOUT)
	e.fails("the push", server.wait(push).Err, syscall.ECANCELED)
	_, err := client.popAll()
	e.fails("the truncated stream", err, syscall.ECONNRESET)
}

// No push is pending, but the close cannot tell whether the client will ever read its response.
func gracefulCloseTimesOut(server, client queue) {
	server.succeeds(server.started(server.Push(server.qd, api.SGAOf(large[:100]))))
	closing := server.started(server.GracefulClose(server.qd, time.Millisecond))
	server.e.fails("the close", server.wait(closing).Err, syscall.ETIMEDOUT)
	client.wantBytesAndEOF(100)
}

func gracefulCloseUnconnected(server, _ queue) {
	listener := server.open(api.TCP)
	server.e.check(server.Listen(listener, 1))
	accept := server.started(server.Accept(listener))
	for _, qd := range []api.QD{listener, server.open(api.TCP), server.open(api.UDP)} {
		server.succeeds(server.started(server.GracefulClose(qd, time.Hour)))
	}
	server.e.fails("the accept", server.wait(accept).Err, syscall.ECANCELED)
}

func submitAll(server, client queue) {
	e := server.e
	closed := server.open(api.TCP)
	e.check(server.Close(closed))
	subs := []api.Submission{
		{Op: api.OpPush, QD: closed, SGA: server.Alloc(3)},
		{Op: api.OpPop, QD: server.qd, N: -1},
		{Op: api.OpPush, QD: server.qd, SGA: api.SGAOf([]byte("last words"))},
		{Op: api.OpClose, QD: server.qd, Timeout: time.Hour},
	}
	e.check(server.SubmitAll(subs))
	refused := server.wait(subs[0].Token)
	e.fails("the push on a closed queue", refused.Err, syscall.EBADF)
	refused.SGA.Free()
	e.fails("the pop of a negative size", server.wait(subs[1].Token).Err, syscall.EINVAL)
	client.wantBytesAndEOF(len("last words"))
	e.check(client.Close(client.qd))
	server.succeeds(subs[3].Token)
}

// The client pushes and shuts down without waiting for its connect.
func requestBehindConnect(server, client queue) {
	ln, addr := server.listen()
	client.qd = client.open(api.TCP)
	connect := client.started(client.Connect(client.qd, addr))
	push := client.started(client.Push(client.qd, api.SGAOf(large[:100])))
	client.e.check(client.Shutdown(client.qd, api.ShutWrite))
	server.qd = server.succeeds(server.started(server.Accept(ln))).New
	server.wantBytesAndEOF(100)
	client.succeeds(connect)
	client.succeeds(push)
}

func popBehindRefusedConnect(server, client queue) {
	ln, addr := server.listen()
	server.e.check(server.Close(ln))
	qd := client.open(api.TCP)
	subs := []api.Submission{{Op: api.OpConnect, QD: qd, Addr: addr}, {Op: api.OpPop, QD: qd}}
	client.e.check(client.SubmitAll(subs))
	client.e.fails("connect", client.wait(subs[0].Token).Err, syscall.ECONNREFUSED)
	client.e.fails("pop", client.wait(subs[1].Token).Err, syscall.ENOTCONN, syscall.ECONNREFUSED)
}
