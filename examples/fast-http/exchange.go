package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"os"

	"github.com/valyala/fasthttp"
)

// The limits of a request, in bytes. The server's MaxRequestBytes is above their sum, and closes a
// connection whose chunks are so small that their framing fills the rest.
const (
	maxHead = 8 << 10 // also of a trailer
	maxBody = 512 << 10
)

// streamBuffer is the size of the writes of a long stream, each of which waits for the loop.
const streamBuffer = 32 << 10

// These are fasthttp's content lengths of a request without a Content-Length.
const (
	chunked = -1
	noBody  = -2
)

var (
	errIncomplete    = errors.New("the request is incomplete")
	continueResponse = []byte("HTTP/1.1 100 Continue\r\n\r\n")
	logger           = slog.NewLogLogger(slog.NewTextHandler(os.Stderr, nil), slog.LevelInfo)
)

// An exchange is the memory for one request and its response. It is also the io.Reader from which
// fasthttp's parser reads.
type exchange struct {
	conn conn
	peer peer
	ctx  fasthttp.RequestCtx
	r    *bufio.Reader
	w    *bufio.Writer

	unread    []byte
	isStarved bool // the parser has asked for more than has arrived
	isShared  bool // another goroutine may still use ctx
}

func newExchange() *exchange {
	x := &exchange{r: bufio.NewReaderSize(nil, maxHead), w: bufio.NewWriter(nil)}
	x.ctx.Init2(&x.peer, logger, false)
	return x
}

// attach prepares x for a request of c. state is nil without TLS.
func (x *exchange) attach(c conn, state *tls.ConnectionState) {
	switch wasTLS := x.peer.tls != nil; {
	case state != nil && !wasTLS:
		x.ctx.Init2(tlsPeer{&x.peer}, logger, false)
	case state == nil && wasTLS:
		x.ctx.Init2(&x.peer, logger, false)
	}
	x.conn = c
	x.peer.local = c.LocalAddr()
	x.peer.remote = c.RemoteAddr()
	x.peer.tls = state
}

// abandon keeps x from being reused, and closes the stream and the user values as reset would.
func (x *exchange) abandon() {
	x.isShared = true
	_ = x.ctx.Response.CloseBodyStream() // the response is sent, or has failed
	x.ctx.ResetUserValues()
}

func (x *exchange) reset() {
	x.ctx.ResetUserValues() // older versions of fasthttp, such as 1.51, keep them outside the request
	x.ctx.Request.Reset()
	x.ctx.Response.Reset()
	x.ctx.SetRemoteAddr(nil)
	x.w.Reset(nil)
	x.conn, x.unread, x.isStarved = nil, nil, false
}

func (x *exchange) Read(p []byte) (int, error) {
	if len(x.unread) == 0 {
		x.isStarved = true
		return 0, errIncomplete
	}
	n := copy(p, x.unread)
	x.unread = x.unread[n:]
	return n, nil
}

// remaining returns how many bytes of the input the parser has not used.
func (x *exchange) remaining() int { return len(x.unread) + x.r.Buffered() }

// readRequest parses the first request of in, and returns its length. If it returns errIncomplete,
// p knows what to wait for.
func (x *exchange) readRequest(in []byte, p *progress) (int, error) {
	x.unread = in
	x.r.Reset(x)
	err := x.readHead()
	if err == nil {
		err = x.readBody(in, p)
	}
	if x.isStarved {
		return 0, errIncomplete
	}
	return len(in) - x.remaining(), err
}

func (x *exchange) readHead() error {
	request := &x.ctx.Request
	if err := request.Header.Read(x.r); err != nil {
		return err
	}
	if err := checkTarget(request); err != nil {
		return err
	}
	if x.peer.tls != nil {
		request.URI().SetScheme("https")
	}
	if request.Header.ContentLength() > maxBody {
		return fasthttp.ErrBodyTooLarge
	}
	return nil
}

// readBody lets the parser read the body only when all of it has arrived, so a client cannot make
// the server allocate memory by announcing a length.
func (x *exchange) readBody(in []byte, p *progress) error {
	request := &x.ctx.Request
	if !p.hasHead {
		if request.MayContinue() {
			if _, err := x.conn.Write(continueResponse); err != nil {
				return err
			}
		}
		if request.Header.ContentLength() == noBody && request.Header.IsGet() {
			return nil
		}
		p.beginBody(len(in)-x.remaining(), request.Header.ContentLength())
	}
	if !p.isDue(in) {
		return errIncomplete
	}
	const parsesForms = false // parsing a multipart form may write files, which would block the loop
	return request.ContinueReadBody(x.r, maxBody, parsesForms)
}

func (x *exchange) write(w io.Writer, response *fasthttp.Response) error {
	buffered := x.w
	if response.IsBodyStream() && response.Header.ContentLength() > streamBuffer {
		buffered = bufio.NewWriterSize(nil, streamBuffer)
	}
	buffered.Reset(w)
	if err := response.Write(buffered); err != nil {
		return err
	}
	return buffered.Flush()
}

// checkTarget makes the checks of a request's host and target that a fasthttp.Server makes outside
// the parser. A proxy might take a host with user information for another host.
func checkTarget(request *fasthttp.Request) error {
	header := &request.Header
	host, target := header.Host(), header.RequestURI()
	if bytes.IndexByte(host, '@') >= 0 {
		return fasthttp.ErrorInvalidURI
	}
	if target[0] != '/' || len(host) == 0 {
		isAbsolute := target[0] != '/' && bytes.Contains(target, []byte("://"))
		authority := target
		if isAbsolute || !header.IsConnect() {
			authority = authorityOf(target)
		}
		if bytes.IndexByte(authority, '@') >= 0 || isAbsolute && len(authority) == 0 {
			return fasthttp.ErrorInvalidURI
		}
		if isAbsolute {
			header.SetHostBytes(authority)
		}
	}
	// URI hides its error, but an invalid URI has no path. So a usual one is parsed only once.
	if uri := request.URI(); len(uri.PathOriginal()) == 0 {
		return uri.Parse(header.Host(), target)
	}
	return nil
}

// authorityOf returns the part of a URI between "//" and the path, or nil.
func authorityOf(uri []byte) []byte {
	scheme, rest, _ := bytes.Cut(uri, []byte("//"))
	if bytes.IndexByte(scheme, '/') >= 0 {
		return nil
	}
	if i := bytes.IndexAny(rest, "/?#"); i >= 0 {
		return rest[:i]
	}
	return rest
}
