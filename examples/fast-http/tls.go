package main

import (
	"crypto/tls"
	"strings"

	"github.com/valyala/fasthttp"
)

// tlsStateOf returns the TLS state of c, or nil. It caches the result, because Conn.TLS allocates.
func tlsStateOf(c conn, cache *any) *tls.ConnectionState {
	state, ok := (*cache).(*tls.ConnectionState)
	if !ok {
		state = c.TLS()
		*cache = state
	}
	return state
}

// A tlsPeer adds the methods by which fasthttp recognizes a TLS connection.
type tlsPeer struct{ *peer }

func (tlsPeer) Handshake() error                       { return nil }
func (p tlsPeer) ConnectionState() tls.ConnectionState { return *p.tls }

// keepRedirectOnTLS corrects a redirect that follows SetRequestURI, which ServeFile calls too. That
// call resets the scheme to http, and only a fasthttp.Server can prevent the reset.
func keepRedirectOnTLS(ctx *fasthttp.RequestCtx) {
	if !ctx.IsTLS() || string(ctx.URI().Scheme()) == "https" {
		return
	}
	site := string(ctx.Host()) + "/"
	location := string(ctx.Response.Header.Peek(fasthttp.HeaderLocation))
	if path, ok := strings.CutPrefix(location, "http://"+site); ok {
		ctx.Response.Header.Set(fasthttp.HeaderLocation, "https://"+site+path)
	}
}
