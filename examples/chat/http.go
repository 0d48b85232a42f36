package main

import (
	"bufio"
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/gobwas/ws"
)

//go:embed page.html
var page string

// serveHTTP answers a connection's only HTTP request, and returns the request's length, or 0 if it
// is incomplete. Every response but the upgrade to WebSocket comes with an error, such as io.EOF.
func serveHTTP(w io.Writer, in []byte) (int, error) {
	_, rest, isComplete := bytes.Cut(in, []byte("\r\n\r\n"))
	if !isComplete {
		return 0, nil
	}
	n := len(in) - len(rest)
	request, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(in[:n])))
	switch {
	case err != nil:
		return n, respond(w, http.StatusBadRequest, "")
	case request.Method != http.MethodGet:
		return n, respond(w, http.StatusNotImplemented, "")
	case request.URL.Path == "/":
		return n, respond(w, http.StatusOK, page)
	case request.URL.Path != "/chat":
		return n, respond(w, http.StatusNotFound, "")
	case !isOriginAllowed(request):
		return n, respond(w, http.StatusForbidden, "The Origin header does not match the Host header.")
	}
	_, err = ws.Upgrade(struct {
		io.Reader
		io.Writer
	}{bytes.NewReader(in[:n]), w})
	return n, err
}

// isOriginAllowed keeps the pages of other sites from joining through their visitors' browsers. A
// client without an Origin is not a browser. To stop DNS rebinding too, a service on a private
// network must also compare request.Host with its own name.
func isOriginAllowed(request *http.Request) bool {
	origin := request.Header.Get("Origin")
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && strings.EqualFold(u.Host, request.Host)
}

// respond writes a response, and returns io.EOF to close the connection.
func respond(w io.Writer, status int, html string) error {
	_, err := fmt.Fprintf(w, "HTTP/1.1 %d %s\r\n"+
		"Content-Type: text/html; charset=utf-8\r\n"+
		"Content-Length: %d\r\n"+
		"Connection: close\r\n\r\n%s", status, http.StatusText(status), len(html), html)
	return cmp.Or(err, io.EOF)
}
