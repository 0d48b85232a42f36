package main

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// maxBuffered is the MaxBufferedBytes of these tests. The large file does not fit into it.
const maxBuffered = 1 << 20

// A feature is a handler that uses a part of fasthttp, and a request for that handler.
type feature struct {
	name    string
	handler fasthttp.RequestHandler
	request string // the method and the target; "GET /" by default
	field   string // a further line of the request's head
	want    string // a part of the response of fasthttp's server, which shows that the feature ran
	refusal string // if the adapter lacks the feature, the name that its response must contain
}

const (
	acceptGzip = "Accept-Encoding: gzip"
	gzipped    = "Content-Encoding:[gzip]"
)

var text = strings.Repeat("0123456789", 100)

func writeText(ctx *fasthttp.RequestCtx) { ctx.WriteString(text) }

func streamText(size int) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) { ctx.SetBodyStream(strings.NewReader(text), size) }
}

func hijack(ctx *fasthttp.RequestCtx) {
	ctx.SetStatusCode(fasthttp.StatusSwitchingProtocols)
	ctx.Hijack(func(net.Conn) {})
}

func timeoutFeatures(t *testing.T) []feature {
	wait := func(*fasthttp.RequestCtx) { <-t.Context().Done() }
	late := fasthttp.TimeoutHandler(wait, time.Nanosecond, "too late")
	return []feature{
		{name: "in time", handler: fasthttp.TimeoutHandler(writeText, time.Hour, ""), want: text},
		{name: "timeout", handler: late, want: "too late"},
		{name: "timeout of HEAD", handler: late, request: "HEAD /", want: "408"},
	}
}

func fileFeatures(t *testing.T) []feature {
	root := t.TempDir()
	large := strings.Repeat(text, 2*maxBuffered/len(text))
	check(t, os.WriteFile(filepath.Join(root, "small.txt"), []byte(text), 0o600))
	check(t, os.WriteFile(filepath.Join(root, "large.txt"), []byte(large), 0o600))
	check(t, os.Mkdir(filepath.Join(root, "dir"), 0o700))
	fs := &fasthttp.FS{Root: root, AcceptByteRange: true, Compress: true, SkipCache: true}
	files := fs.NewRequestHandler()
	serveDir := func(ctx *fasthttp.RequestCtx) { fasthttp.ServeFile(ctx, root) }
	return []feature{
		{name: "small file", handler: files, request: "GET /small.txt", want: text},
		{name: "large file", handler: files, request: "GET /large.txt", want: large},
		{name: "HEAD of a file", handler: files, request: "HEAD /large.txt", want: "200 OK"},
		{name: "range", handler: files, request: "GET /large.txt", field: "Range: bytes=3-7", want: "206 Partial"},
		{name: "compressed file", handler: files, request: "GET /small.txt", field: acceptGzip, want: gzipped},
		{name: "directory", handler: files, request: "GET /dir", want: "://web/dir/"},
		{name: "ServeFile of a directory", handler: serveDir, want: "302 Found"},
	}
}

func bodyFeatures() []feature {
	compress := fasthttp.CompressHandler
	brotli := fasthttp.CompressHandlerBrotliLevel(writeText, 1, 1)
	writer := func(ctx *fasthttp.RequestCtx) {
		ctx.SetBodyStreamWriter(func(w *bufio.Writer) { w.WriteString(text) })
	}
	return []feature{
		{name: "stream with a size", handler: streamText(len(text)), want: text},
		{name: "stream in chunks", handler: streamText(-1), want: "chunked"},
		{name: "last stream", handler: streamText(-1), field: "Connection: close", want: text},
		{name: "stream writer", handler: writer, want: text},
		{name: "HEAD of a stream", handler: writer, request: "HEAD /", want: "200 OK"},
		{name: "gzip", handler: compress(writeText), field: acceptGzip, want: gzipped},
		{name: "gzip of a stream", handler: compress(streamText(-1)), field: acceptGzip, want: gzipped},
		{name: "Brotli", handler: brotli, field: "Accept-Encoding: br", want: "Encoding:[br]"},
	}
}

func redirectFeatures() []feature {
	redirect := func(target string) fasthttp.RequestHandler {
		return func(ctx *fasthttp.RequestCtx) { ctx.Redirect(target, fasthttp.StatusFound) }
	}
	rewrite := func(target string) fasthttp.RequestHandler {
		return func(ctx *fasthttp.RequestCtx) {
			ctx.Request.SetRequestURI("/new/")
			ctx.Redirect(target, fasthttp.StatusFound)
		}
	}
	return []feature{
		{name: "redirect", handler: redirect("/a?b"), want: "://web/a?b"},
		{name: "redirect to HTTP", handler: redirect("http://web/a"), want: "http://web/a"},
		{name: "rewrite and redirect", handler: rewrite("a"), want: "://web/new/a"},
		{name: "rewrite and leave", handler: rewrite("http://web2/"), want: "http://web2/"},
	}
}

func connectionFeatures() []feature {
	describe := func(ctx *fasthttp.RequestCtx) {
		fmt.Fprintln(ctx, ctx.LocalIP(), ctx.RemoteIP(), ctx.URI())
		if ctx.IsTLS() {
			ctx.WriteString(ctx.TLSConnectionState().ServerName)
		}
	}
	hints := func(ctx *fasthttp.RequestCtx) {
		ctx.Response.Header.Set("Link", "</a.css>; rel=preload")
		err := ctx.EarlyHints()
		fmt.Fprint(ctx, err)
	}
	deadline := func(ctx *fasthttp.RequestCtx) {
		err := ctx.SetWriteDeadline(time.Time{})
		fmt.Fprint(ctx, err)
	}
	netHTTP := fasthttpadaptor.NewFastHTTPHandler(http.NotFoundHandler())
	return []feature{
		{name: "addresses and TLS state", handler: describe, want: "10.0.0.1"},
		{name: "fasthttpadaptor", handler: netHTTP, want: "404 page not found"},
		{name: "Hijack", handler: hijack, want: "101 Switching", refusal: "Hijack"},
		{name: "EarlyHints", handler: hints, want: "103 Early", refusal: "EarlyHints"},
		{name: "deadline", handler: deadline, want: "<nil>", refusal: "SetWriteDeadline"},
	}
}

// Each feature gives the same responses as on fasthttp's server, or is refused by name.
func TestFeaturesAgainstFasthttp(t *testing.T) {
	features := slices.Concat(timeoutFeatures(t), fileFeatures(t), bodyFeatures(),
		redirectFeatures(), connectionFeatures())
	for _, scheme := range []string{"http", "https"} {
		r := newRig(t, scheme)
		for _, f := range features {
			t.Run(scheme+" "+f.name, func(t *testing.T) { r.compare(t, f) })
		}
	}
}

func (r *rig) compare(t *testing.T, f feature) {
	theirs := r.startFasthttp(t, f.handler)
	want := r.fetch(t, theirs, f)
	if !strings.Contains(want, f.want) {
		t.Fatalf("fasthttp responds %.400q, which lacks %.50q", want, f.want)
	}
	for _, isSlow := range []bool{false, true} {
		ours := r.startAdapter(t, f.handler, isSlow)
		got := r.fetch(t, ours, f)
		if f.refusal == "" && got != want {
			t.Errorf("slow: %v: the adapter responds\n%.400q\nand fasthttp\n%.400q", isSlow, got, want)
		}
		if !strings.Contains(got, f.refusal) {
			t.Errorf("slow: %v: the response %q does not name %s", isSlow, got, f.refusal)
		}
	}
}

// Each client receives its first event while all of the streams are still open.
func TestEventStreamDoesNotBlockTheLoop(t *testing.T) {
	const event = "data: hello\n\n"
	events := func(ctx *fasthttp.RequestCtx) {
		ctx.SetBodyStreamWriter(func(w *bufio.Writer) {
			w.WriteString(event)
			w.Flush()
			<-t.Context().Done()
		})
	}
	r := newRig(t, "http")
	addr := r.startAdapter(t, events, false)
	for range 2 {
		c := r.dial(t, addr)
		fmt.Fprint(c, get)
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		check(t, err)
		got := make([]byte, len(event))
		_, err = io.ReadFull(response.Body, got)
		if string(got) != event {
			t.Fatalf("got %q, %v, want %q", got, err, event)
		}
	}
}

// A rig is a host on which both kinds of server and their clients run. It cannot come from package
// ringtailtest, because fasthttp compresses on global goroutines, which work only in real time.
type rig struct {
	host *ringtail.Host
	tls  *tls.Config // for servers and clients; nil for HTTP
}

var anyPort = netip.MustParseAddrPort("10.0.0.1:0")

func newRig(t *testing.T, scheme string) *rig {
	addrs := []netip.Prefix{netip.PrefixFrom(anyPort.Addr(), 24)}
	host, err := ringtail.Open(ringtail.Config{HAL: "loopback:" + scheme, Addrs: addrs})
	check(t, err)
	t.Cleanup(func() { host.Close() })
	r := &rig{host: host}
	if scheme == "https" {
		certificate := newCertificate(t)
		roots := x509.NewCertPool()
		roots.AddCert(certificate.Leaf)
		r.tls = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: roots, ServerName: "web"}
	}
	return r
}

func (r *rig) startFasthttp(t *testing.T, handler fasthttp.RequestHandler) (addr string) {
	l, err := r.host.Net().Listen("tcp", anyPort.String())
	check(t, err)
	if r.tls != nil {
		l = tls.NewListener(l, r.tls)
	}
	t.Cleanup(func() { l.Close() })
	s := &fasthttp.Server{Handler: handler, NoDefaultServerHeader: true}
	go s.Serve(l)
	return l.Addr().String()
}

func (r *rig) startAdapter(t *testing.T, handler fasthttp.RequestHandler, isSlow bool) (addr string) {
	a := newAdapter(handler, func(*fasthttp.RequestCtx) bool { return isSlow })
	s := &server.Server{Handler: a.handle, MaxBufferedBytes: maxBuffered}
	var bound netip.AddrPort
	var err error
	if r.tls != nil {
		bound, err = s.ListenTLS(r.host.LibOS(), anyPort, r.tls)
	} else {
		bound, err = s.Listen(r.host.LibOS(), anyPort)
	}
	check(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { s.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	return bound.String()
}

func (r *rig) dial(t *testing.T, addr string) net.Conn {
	c, err := r.host.Net().Dial("tcp", addr)
	check(t, err)
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(time.Minute)) // ends a test that hangs
	if r.tls != nil {
		return tls.Client(c, r.tls)
	}
	return c
}

// fetch sends the request of f, and describes the response. It then repeats the request if HTTP
// allows that, to check that the first response has left the connection usable.
func (r *rig) fetch(t *testing.T, addr string, f feature) string {
	request := cmp.Or(f.request, "GET /")
	method, _, _ := strings.Cut(request, " ")
	c := r.dial(t, addr)
	in := bufio.NewReader(c)
	var out strings.Builder
	for range 2 {
		fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: web\r\n%s\r\n\r\n", request, cmp.Or(f.field, "Accept: */*"))
		response, err := http.ReadResponse(in, &http.Request{Method: method})
		check(t, err)
		body, err := io.ReadAll(response.Body)
		check(t, err)
		response.Header.Del("Date")
		fmt.Fprintln(&out, response.Status, response.Header, response.TransferEncoding, response.Close)
		out.Write(body)
		if response.Close || response.StatusCode < http.StatusOK {
			break
		}
	}
	return out.String()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
