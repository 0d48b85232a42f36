package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
)

// A client calls an adapter as package server does, but the test decides where the input is cut.
type client struct {
	bytes.Buffer // the responses
	adapter      *adapter
	state        any
	in           []byte
	isClosed     bool
	isTLS        bool
	onCall       func() // may be nil

	job func(context.Context, io.Writer) error // the argument of Go, which the test must run
}

func (*client) LocalAddr() netip.AddrPort  { return netip.AddrPort{} }
func (*client) RemoteAddr() netip.AddrPort { return netip.AddrPort{} }

func (c *client) Go(f func(context.Context, io.Writer) error) { c.job = f }

func (c *client) TLS() *tls.ConnectionState {
	if !c.isTLS {
		return nil
	}
	return new(tls.ConnectionState)
}

func neverSlow(*fasthttp.RequestCtx) bool { return false }

func (c *client) send(piece []byte) {
	if !c.isClosed {
		c.in = append(c.in, piece...)
	}
	for len(c.in) > 0 && !c.isClosed {
		if c.onCall != nil {
			c.onCall()
		}
		n, err := c.adapter.serve(c, &c.state, c.in)
		c.isClosed = err != nil
		if n == 0 {
			return
		}
		c.in = c.in[n:]
	}
}

// A lender is a pool of one exchange, which counts its loans. Each loan is a run of the parser.
type lender struct {
	x     *exchange
	loans int
}

func (l *lender) Get() any { l.loans++; return l.x }
func (l *lender) Put(any)  {}

func newCountingClient() (*client, *lender) {
	l := &lender{x: newExchange()}
	return &client{adapter: &adapter{handler: handle, isSlow: isSlow, exchanges: l}}, l
}

func TestSimpleRequestIsParsedOnceWithoutAllocation(t *testing.T) {
	t.Run("HTTP", func(t *testing.T) { checkSimpleRequest(t, false) })
	t.Run("HTTPS", func(t *testing.T) { checkSimpleRequest(t, true) })
}

func checkSimpleRequest(t *testing.T, isTLS bool) {
	c, parser := newCountingClient()
	c.isTLS = isTLS
	request := []byte("GET /json HTTP/1.1\r\nHost: a\r\nAccept: */*\r\n\r\n")
	calls := 0
	allocs := testing.AllocsPerRun(100, func() {
		calls++
		c.Reset()
		if n, err := c.adapter.serve(c, &c.state, request); n != len(request) || err != nil {
			t.Fatalf("consumed %d bytes: %v", n, err)
		}
	})
	_, isWaiting := c.state.(*progress)
	if allocs != 0 || parser.loans != calls || isWaiting {
		t.Errorf("%v allocations a request, %d parses of %d requests, and the state is %v", allocs, parser.loans, calls, c.state)
	}
}

const (
	post        = "POST /echo HTTP/1.1\r\nHost: a\r\n"
	postChunked = post + "Transfer-Encoding: chunked\r\n\r\n"
	get         = "GET /json HTTP/1.1\r\nHost: a\r\n\r\n"
)

// An eagerPool always reuses the last exchange that it has received, which a sync.Pool need not do.
type eagerPool struct{ free any }

func (p *eagerPool) Put(x any) { p.free = x }

func (p *eagerPool) Get() any {
	x := p.free
	p.free = nil
	if x == nil {
		return newExchange()
	}
	return x
}

func TestTimedOutHandlerCannotReachTheNextClient(t *testing.T) {
	resume := make(chan struct{})
	lateBody := make(chan string)
	late := func(ctx *fasthttp.RequestCtx) {
		<-resume
		ctx.WriteString("for Alice")
		lateBody <- string(ctx.PostBody())
	}
	a := &adapter{isSlow: neverSlow, exchanges: &eagerPool{}}
	a.handler = fasthttp.TimeoutHandler(late, time.Nanosecond, "too late")
	alice := &client{adapter: a}
	alice.send([]byte(post + "Content-Length: 5\r\n\r\nAlice"))
	if !strings.HasPrefix(alice.String(), "HTTP/1.1 408 ") {
		t.Errorf("Alice received %q, want status 408", alice)
	}

	a.handler = func(ctx *fasthttp.RequestCtx) {
		close(resume)
		if body := <-lateBody; body != "Alice" {
			t.Errorf("Alice's handler read the body %q", body)
		}
		ctx.WriteString("for Bob")
	}
	bob := &client{adapter: a}
	bob.send([]byte(post + "Content-Length: 3\r\n\r\nBob"))
	if !strings.HasSuffix(bob.String(), "\r\n\r\nfor Bob") {
		t.Errorf("Bob received %q", bob)
	}
}

// The response to HEAD succeeds without waiting for the end of its stream.
func TestExchangeOfAnUnreadStreamIsNotReused(t *testing.T) {
	pool := new(eagerPool)
	c := &client{adapter: &adapter{handler: streamText(-1), isSlow: neverSlow, exchanges: pool}}
	c.send([]byte("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n"))
	check(t, c.job(t.Context(), c))
	if pool.free != nil {
		t.Error("the exchange is back in the pool")
	}
}

func TestReusedExchangeFollowsTheClientsScheme(t *testing.T) {
	a := &adapter{isSlow: neverSlow, exchanges: &eagerPool{}}
	a.handler = func(ctx *fasthttp.RequestCtx) { fmt.Fprint(ctx, ctx.IsTLS(), ctx.URI()) }
	want := map[bool]string{false: "false http://a/json", true: "true https://a/json"}
	for _, isTLS := range []bool{false, true, true, false} {
		c := &client{adapter: a, isTLS: isTLS}
		c.send([]byte(get))
		if !strings.HasSuffix(c.String(), want[isTLS]) {
			t.Errorf("got %q, want the body %q", c, want[isTLS])
		}
	}
}

type resource struct{ isClosed bool }

func (r *resource) Close() error {
	r.isClosed = true
	return nil
}

// Newer versions of fasthttp reset the values themselves, so this test guards copies with older ones.
func TestUserValuesEndWithTheirRequest(t *testing.T) {
	value := &resource{}
	a := &adapter{isSlow: neverSlow, exchanges: &eagerPool{}}
	a.handler = func(ctx *fasthttp.RequestCtx) { ctx.SetUserValue("user", value) }
	alice := &client{adapter: a}
	alice.send([]byte(get))
	if !value.isClosed {
		t.Error("Alice's user value was not closed")
	}

	a.handler = func(ctx *fasthttp.RequestCtx) { fmt.Fprint(ctx, ctx.UserValue("user")) }
	bob := &client{adapter: a}
	bob.send([]byte(get))
	if !strings.HasSuffix(bob.String(), "\r\n\r\n<nil>") {
		t.Errorf("Bob received %q", bob)
	}
}

func TestFailedExchangeIsCleanedUpButNotReused(t *testing.T) {
	for name, handler := range map[string]fasthttp.RequestHandler{
		"Hijack": hijack,
		"a stream that ends early": func(ctx *fasthttp.RequestCtx) {
			ctx.SetBodyStream(strings.NewReader("short"), 100)
		},
	} {
		pool := &eagerPool{}
		value := &resource{}
		a := &adapter{isSlow: neverSlow, exchanges: pool}
		a.handler = func(ctx *fasthttp.RequestCtx) {
			ctx.SetUserValue("key", value)
			handler(ctx)
		}
		c := &client{adapter: a}
		_, err := a.serve(c, &c.state, []byte(get))
		if c.job != nil {
			err = c.job(t.Context(), c)
		}
		if err == nil {
			t.Errorf("%s: the connection stays open", name)
		}
		if !value.isClosed {
			t.Errorf("%s: the user value was not closed", name)
		}
		if pool.free != nil {
			t.Errorf("%s: the exchange is back in the pool", name)
		}
	}
}

func TestDrippedRequestTakesLinearWork(t *testing.T) {
	repeat := strings.Repeat
	for name, request := range map[string]string{
		"empty lines":     repeat("\r\n", 2000) + get,
		"a long target":   "GET /json?" + repeat("x", 4000) + " HTTP/1.1\r\nHost: a\r\n\r\n",
		"many fields":     post + repeat("A: b\r\n", 1000) + "\r\n",
		"false ends":      post + "Content-Length: 4004\n\r\n" + repeat("x\n\r\n", 999) + "1234\r\n\r\n",
		"a body":          post + "Content-Length: 40000\r\n\r\n" + repeat("\r\n", 20_000),
		"many chunks":     postChunked + repeat("5\r\n0\r\n\r\n\r\n", 4000) + "0\r\n\r\n",
		"a long size":     postChunked + "1;" + repeat("x", 4000) + "\r\na\r\n0\r\n\r\n",
		"a large trailer": postChunked + "0\r\n" + repeat("A: b\r\n", 1000) + "\r\n",
	} {
		c, parser := newCountingClient()
		searched := 0
		c.onCall = func() {
			if p, ok := c.state.(*progress); ok {
				searched += max(len(c.in)-max(p.start, p.searched), 0)
			}
		}
		for i := range len(request) {
			c.send([]byte(request[i : i+1]))
		}
		if !strings.HasPrefix(c.String(), "HTTP/1.1 200 OK") || len(c.in) > 0 {
			t.Errorf("%s: the response is %.50q, and %d bytes are left", name, c, len(c.in))
		}
		if parser.loans > 3 || searched > 2*len(request) {
			t.Errorf("%s: %d bytes were parsed %d times, and %d were searched", name, len(request), parser.loans, searched)
		}
	}
}

// smuggling has requests whose framing or host two parsers might read differently.
var smuggling = []string{
	get + "HEAD /json HTTP/1.1\r\nHost: a\r\n\r\n" + post + "Content-Length: 2\r\n\r\nab",
	post + "Content-Length: 6\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nG" + get,
	post + "Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n1\r\na\r\n0\r\n\r\n" + get,
	post + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
	post + "Content-Length: 2, 2\r\n\r\nab",
	post + "Content-Length: +2\r\n\r\nab",
	post + "Content-Length: -1\r\n\r\n0\r\n\r\n",
	post + "Content-Length : 2\r\n\r\nab",
	post + "Content-Length:\r\n 2\r\n\r\nab",
	post + "Content-Length: 18446744073709551618\r\n\r\nab",
	post + "Content-Length: 524288\r\n\r\n",
	post + "Content-Length: 524289\r\nExpect: 100-continue\r\n\r\n",
	post + "Content-Length: 2\r\nExpect: 100-continue\r\n\r\nab",
	post + "A: b\rContent-Length: 2\r\n\r\nab",
	post + "A: b\nContent-Length: 2\n\nab" + get,
	post + "A: b\n\r\n" + get,
	post + "A: " + strings.Repeat("b", maxHead) + "\r\n\r\n",
	post + "Transfer-Encoding: xchunked\r\n\r\n0\r\n\r\n",
	post + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
	post + "Transfer-Encoding: identity\r\nContent-Length: 2\r\n\r\nab",
	post + "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n0\r\n\r\n",
	post + "Transfer-Encoding:\tchunked\r\n\r\n0\r\n\r\n",
	post + " Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
	postChunked + "2;a=b\r\nab\r\n01 \r\nc\r\n0\r\nA: b\r\n\r\n" + get,
	postChunked + "2;\nxx\r\nab\r\n0\r\n\r\n",
	postChunked + "2\nab\n0\n\n",
	postChunked + "2\r\nabc\r\n0\r\n\r\n",
	postChunked + "0x2\r\nab\r\n0\r\n\r\n",
	postChunked + "10000000000000002\r\nab\r\n0\r\n\r\n",
	postChunked + "80001\r\n",
	postChunked + "0\r\nContent-Length: 2\r\n\r\nab",
	postChunked + "0\r\n" + get,
	postChunked + "0\r\n\n" + get,
	"POST /echo HTTP/1.0\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
	"GET /json HTTP/1.0\nConnection: keep-alive\r\n\r\nGET /json HTTP/1.0\n\r\n",
	"GET /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 31\r\n\r\n" + get,
	"\r\n\n" + get + strings.Repeat("\r\n", maxHead),
	"GET /json HTTP/1.1\r\n\r\n",
	"GET /json HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
	"GET /json HTTP/1.1\r\nHost: a@b\r\n\r\n",
	"GET /json HTTP/1.1\r\nHost: [a\r\n\r\n",
	"GET http://b/json HTTP/1.1\r\nHost: a\r\n\r\nGET http://a@b/json HTTP/1.1\r\nHost: a\r\n\r\n",
	"GET //a@b/json HTTP/1.0\r\n\r\n",
	"CONNECT b:1 HTTP/1.1\r\nHost: a\r\n\r\nCONNECT a@b:1 HTTP/1.1\r\nHost: a\r\n\r\n",
}

// A recording is the connection of a fasthttp.Server. Each read returns at most one piece.
type recording struct {
	net.Conn
	pieces    [][]byte
	onPiece   func(left int)
	responses bytes.Buffer
}

func (r *recording) Read(p []byte) (int, error) {
	for len(r.pieces) > 0 && len(r.pieces[0]) == 0 {
		r.pieces = r.pieces[1:]
	}
	if len(r.pieces) == 0 {
		return 0, io.EOF
	}
	r.onPiece(len(r.pieces))
	n := copy(p, r.pieces[0])
	r.pieces[0] = r.pieces[0][n:]
	return n, nil
}

func (r *recording) Write(p []byte) (int, error) { return r.responses.Write(p) }
func (r *recording) RemoteAddr() net.Addr        { return &net.TCPAddr{} }
func (r *recording) Close() error                { return nil }

// FuzzAgainstFasthttp sends the same bytes to the adapter and to fasthttp's own server. Each byte
// of cuts is the length of a piece, and they repeat. The handlers must see the same requests
// without waiting for further bytes, and the responses must be the same.
//
// A probe follows the input, and is answered only if the connection is still open. It is long
// enough to end any request, because the adapter may reject an incomplete request later.
func FuzzAgainstFasthttp(f *testing.F) {
	for _, input := range smuggling {
		for _, cuts := range [][]byte{nil, {0}, {40, 2}} {
			f.Add([]byte(input), cuts)
		}
	}
	probe := []byte("GET /probe HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n" + strings.Repeat("x", maxBody+2*maxHead))
	requests := 0
	describe := func(ctx *fasthttp.RequestCtx) {
		requests++
		fmt.Fprintf(ctx, "%q %q %q %.2000q", ctx.Host(), ctx.Path(), ctx.Request.Header.Header(), ctx.PostBody())
	}
	ours := newAdapter(describe, neverSlow)
	theirs := &fasthttp.Server{
		Handler: describe, ErrorHandler: reject, ReadBufferSize: maxHead, MaxRequestBodySize: maxBody,
		NoDefaultServerHeader: true, DisablePreParseMultipartForm: true,
	}
	f.Fuzz(func(t *testing.T, input, cuts []byte) {
		pieces := cut(input, cuts)
		requests = 0
		c := &client{adapter: ours}
		for _, piece := range pieces {
			c.send(piece)
		}
		gotEarly := requests
		c.send(probe[:2*maxHead])
		c.send(probe[2*maxHead:])

		requests = 0
		wantEarly := -1
		r := &recording{pieces: append(pieces, probe), onPiece: func(left int) {
			if left == 1 && wantEarly < 0 {
				wantEarly = requests
			}
		}}
		_ = theirs.ServeConn(r) // the responses show the error
		if wantEarly < 0 {
			wantEarly = requests
		}

		if got, want := normalize(c.String()), normalize(r.responses.String()); got != want || !c.isClosed {
			t.Errorf("the adapter responds (closed: %v)\n%q\nand fasthttp\n%q", c.isClosed, got, want)
		}
		if gotEarly != wantEarly {
			t.Errorf("before the probe, the adapter handles %d requests, and fasthttp %d", gotEarly, wantEarly)
		}
	})
}

func cut(input, cuts []byte) (pieces [][]byte) {
	for i := 0; len(input) > 0; i++ {
		n := len(input)
		if len(cuts) > 0 {
			n = min(n, int(cuts[i%len(cuts)])+1)
		}
		pieces = append(pieces, input[:n])
		input = input[n:]
	}
	return pieces
}

var date = regexp.MustCompile("Date: .*\r\n")

// normalize removes the dates, and two intended differences. The adapter does not invite a body
// that it will refuse. And for a head that is both invalid and too long, fasthttp's status depends
// on the cuts.
func normalize(responses string) string {
	const tooLarge = "HTTP/1.1 413 "
	responses = strings.Replace(responses, string(continueResponse)+tooLarge, tooLarge, 1)
	responses = strings.Replace(responses, "431 Request Header Fields Too Large", "400 Bad Request", 1)
	return date.ReplaceAllString(responses, "")
}
