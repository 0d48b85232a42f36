package main

import (
	"context"
	"crypto/tls"
	"io"
	"net/netip"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/ringtail-net/ringtail/server"
)

// An adapter runs a fasthttp handler on package server. The handler receives the whole request.
// isSlow must select every request whose handler may block, as TimeoutHandler and FS do. A body
// stream is always sent outside the loop.
//
// A handler cannot take over the connection. Hijack is answered with status 501, and EarlyHints,
// the deadlines and I/O on Conn return errors. The times, IDs and request number of a RequestCtx
// are meaningless, and its Done channel never closes. If you need any of these, run a
// fasthttp.Server on the net API. To detect HTTPS, call IsTLS: a rewritten URI loses its scheme.
type adapter struct {
	handler fasthttp.RequestHandler
	isSlow  func(*fasthttp.RequestCtx) bool // selects the requests that leave the loop

	// An exchange is taken only to parse and to respond, so a waiting connection has none.
	exchanges interface {
		Get() any
		Put(any)
	}
}

// A conn is the part of server.Conn that the adapter uses. Tests replace it to choose where the
// input is cut.
type conn interface {
	io.Writer
	Go(func(context.Context, io.Writer) error)
	LocalAddr() netip.AddrPort
	RemoteAddr() netip.AddrPort
	TLS() *tls.ConnectionState
}

func newAdapter(handler fasthttp.RequestHandler, isSlow func(*fasthttp.RequestCtx) bool) *adapter {
	return &adapter{handler: handler, isSlow: isSlow, exchanges: &sync.Pool{New: func() any { return newExchange() }}}
}

// handle is the Handler of a server.Server.
func (a *adapter) handle(c *server.Conn, in []byte) (int, error) { return a.serve(c, &c.State, in) }

// serve answers the first request of in. Most requests arrive whole, and are parsed once. While a
// request is incomplete, state holds its progress. Otherwise it caches the TLS state.
func (a *adapter) serve(c conn, state *any, in []byte) (int, error) {
	var p progress
	if saved, ok := (*state).(*progress); ok {
		if !saved.isDue(in) {
			return 0, nil
		}
		p = *saved
		*state = nil
	}
	x := a.exchanges.Get().(*exchange)
	x.attach(c, tlsStateOf(c, state))
	n, err := x.readRequest(in, &p)
	switch {
	case err == errIncomplete:
		a.release(x)
		*state = new(p)
		return 0, nil
	case err == io.EOF: // the client has sent only empty lines
		a.release(x)
		return 0, err
	case err != nil:
		reject(&x.ctx, err)
		_ = x.write(c, &x.ctx.Response) // err is the better reason for the close
		a.release(x)
		return 0, err
	case a.isSlow(&x.ctx):
		c.Go(func(_ context.Context, w io.Writer) error { return a.send(x, w, a.call(x)) })
		return n, nil
	}
	response := a.call(x)
	if response.IsBodyStream() { // a stream may block, and may not fit into memory
		c.Go(func(_ context.Context, w io.Writer) error { return a.send(x, w, response) })
		return n, nil
	}
	return n, a.send(x, c, response)
}

// call calls the handler, and returns the response to send.
func (a *adapter) call(x *exchange) *fasthttp.Response {
	request, response := &x.ctx.Request.Header, &x.ctx.Response
	isLast, isHTTP11, isHead := request.ConnectionClose(), request.IsHTTP11(), request.IsHead()
	a.handler(&x.ctx) // may change the request
	switch timeout := x.ctx.LastTimeoutErrorResponse(); {
	case timeout != nil:
		response = timeout
		x.isShared = true // the handler may still be running
	case x.ctx.Hijacked():
		x.abandon() // a handler behind fasthttpadaptor is still running
		response = new(fasthttp.Response)
		response.SetStatusCode(fasthttp.StatusNotImplemented)
		response.SetBodyString(unsupported("Hijack").Error())
		isLast = true // the client's next bytes may not be HTTP
	case fasthttp.StatusCodeIsRedirect(response.StatusCode()):
		keepRedirectOnTLS(&x.ctx)
	}
	if isHead {
		response.SkipBody = true
	}
	if isLast || response.ConnectionClose() {
		response.SetConnectionClose()
	} else if !isHTTP11 {
		response.Header.Set(fasthttp.HeaderConnection, "keep-alive")
	}
	return response
}

// send writes the response, and releases x. It returns io.EOF after a connection's last response.
func (a *adapter) send(x *exchange, w io.Writer, response *fasthttp.Response) error {
	isLast, isStream := response.ConnectionClose(), response.IsBodyStream()
	err := x.write(w, response)
	if isStream {
		x.abandon() // the goroutine that produces the stream may still be reading the request
	}
	a.release(x)
	if err == nil && isLast {
		return io.EOF
	}
	return err
}

// release returns x to the pool, unless another goroutine may still use x. That goroutine would
// read the next client's request, and write into that client's response.
func (a *adapter) release(x *exchange) {
	if x.isShared {
		return
	}
	x.reset()
	a.exchanges.Put(x)
}

// reject prepares the response to an invalid request. The start of the next request is unknown,
// so the connection must close.
func reject(ctx *fasthttp.RequestCtx, err error) {
	status := fasthttp.StatusBadRequest
	if _, ok := err.(*fasthttp.ErrSmallBuffer); ok {
		status = fasthttp.StatusRequestHeaderFieldsTooLarge
	} else if err == fasthttp.ErrBodyTooLarge {
		status = fasthttp.StatusRequestEntityTooLarge
	}
	ctx.Error("", status)
	ctx.SetConnectionClose()
}
