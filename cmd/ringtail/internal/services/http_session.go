package services

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// maxHead bounds a request line and its fields together.
const maxHead = 16 << 10

// A session is the server's end of one HTTP/1.1 connection without any I/O: feed takes bytes
// from the client, fill returns bytes for the client, and neither blocks.
//
// The caller calls feed only when fill returns 0. This keeps pipelined requests in order and
// gives the client back-pressure: the session then holds part of one request's head at most,
// and the bytes that one feed had beyond the current request.
type session struct {
	site *Services
	now  func() time.Time

	in      []byte // received and not parsed yet
	scanned int    // of in: no end of a head starts before this index
	ended   bool   // the client sends no more

	state   sessionState
	up      *upload // in stateBody
	framing framing // in stateBody

	out      []byte // to be sent before body
	body     io.Reader
	bodyLeft int64
	last     bool // the connection ends after the current request
	http10   bool // the current request is one of HTTP/1.0
}

type sessionState uint8

const (
	stateHead  sessionState = iota // waits for the head of a request
	stateBody                      // receives a body
	stateReply                     // sends a reply
	stateOver                      // sends nothing more
)

func newSession(s *Services) *session { return &session{site: s, now: s.now} }

// feed takes bytes from the client. It does not keep p.
func (h *session) feed(p []byte) {
	if len(h.in) == 0 && h.state == stateBody {
		p = h.take(p)
	}
	if h.state != stateOver {
		h.in = append(h.in, p...)
	}
}

// end reports that the client has ended its direction. Complete requests still get replies.
func (h *session) end() { h.ended = true }

// over reports whether the session has ended and all its bytes have been returned by fill.
func (h *session) over() bool { return h.state == stateOver && len(h.out) == 0 }

// fill puts the next bytes for the client into b and returns how many. If it returns 0, the
// session is over or needs more bytes by feed.
func (h *session) fill(b []byte) int {
	n := 0
	for n < len(b) {
		m := copy(b[n:], h.out)
		n += m
		if h.out = h.out[m:]; len(h.out) > 0 {
			continue
		}
		if h.bodyLeft > 0 {
			n += h.fillBody(b[n:])
			continue
		}
		if !h.advance() {
			break
		}
	}
	return n
}

func (h *session) fillBody(b []byte) int {
	n, err := h.body.Read(b[:min(int64(len(b)), h.bodyLeft)])
	if h.bodyLeft -= int64(n); n == 0 && err != nil {
		// The client has got the length already, so the connection has to end here.
		h.site.log.Error("a page is shorter than it said", "err", err)
		h.bodyLeft, h.state = 0, stateOver
	}
	return n
}

// advance takes the next step when nothing is left to be sent. It reports whether there was
// one.
func (h *session) advance() bool {
	switch h.state {
	case stateHead:
		return h.readHead()
	case stateBody:
		if h.in = h.take(h.in); h.state == stateBody && h.ended {
			h.state = stateOver
		}
		return h.state != stateBody
	case stateReply:
		h.body, h.state = nil, stateHead
		if h.last {
			h.in, h.state = nil, stateOver
		}
		return true
	}
	return false
}

// take gives p to the upload and returns the bytes after the body.
func (h *session) take(p []byte) []byte {
	for {
		piece, used, err := h.framing.next(p)
		h.up.Write(piece) // a hash never fails
		p = p[used:]
		switch {
		case err != nil:
			h.fail(http.StatusBadRequest)
			return nil
		case h.framing.ended():
			h.send(h.up.reply(), false)
			return p
		case len(p) == 0:
			return nil
		}
	}
}

// readHead starts the reply if a complete head has been received.
func (h *session) readHead() bool {
	h.in = bytes.TrimLeft(h.in, "\r\n") // RFC 9112, section 2.2
	n := headLen(h.in, h.scanned)
	switch {
	case n > maxHead, n == 0 && len(h.in) > maxHead:
		h.fail(http.StatusRequestHeaderFieldsTooLarge)
		return true
	case n == 0 && h.ended:
		h.in, h.state = nil, stateOver
		return true
	case n == 0:
		h.scanned = max(0, len(h.in)-3)
		return false
	}
	head := h.in[:n]
	h.scanned = 0
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(head)))
	if h.in = h.in[n:]; len(h.in) == 0 {
		h.in = nil // an idle connection holds no memory
	}
	if err != nil || r.ProtoMajor != 1 || r.Host == "" && r.ProtoMinor > 0 {
		h.fail(http.StatusBadRequest)
		return true
	}
	h.begin(r)
	return true
}

// headLen returns the length of the head at the start of p, its empty line
// included, or 0. No end of a head starts before p[from]. Lines may end in a bare
// line feed (RFC 9112, section 2.2).
func headLen(p []byte, from int) int {
	for i := from; ; {
		j := bytes.IndexByte(p[i:], '\n')
		if j < 0 {
			return 0
		}
		i += j + 1
		switch rest := p[i:]; {
		case bytes.HasPrefix(rest, []byte("\n")):
			return i + 1
		case bytes.HasPrefix(rest, []byte("\r\n")):
			return i + 2
		}
	}
}

// begin answers a request whose head is complete.
func (h *session) begin(r *http.Request) {
	h.http10, h.last = r.ProtoMinor == 0, r.Close
	rep, up := h.site.open(r.Method, r.URL.Path)
	if up == nil {
		// The body of such a request is not read, so a request after it cannot be
		// found.
		h.last = h.last || r.ContentLength != 0
		h.send(rep, r.Method == http.MethodHead)
		return
	}
	h.state, h.up = stateBody, up
	switch {
	case r.ContentLength < 0:
		h.framing = &chunked{}
	default:
		h.framing = &fixedLength{r.ContentLength}
	}
	asks := strings.EqualFold(r.Header.Get("Expect"), "100-continue")
	if asks && !h.http10 && len(h.in) == 0 && !h.framing.ended() { // RFC 9110, section 10.1.1
		h.out = append(h.out, "HTTP/1.1 100 Continue\r\n\r\n"...)
	}
}

// fail replies to a malformed request with an error status. The connection ends after it.
func (h *session) fail(status int) {
	h.last, h.in, h.scanned = true, nil, 0
	h.send(errorReply(status), false)
}

// send starts a reply.
func (h *session) send(r reply, headOnly bool) {
	h.up, h.framing, h.state = nil, nil, stateReply
	h.site.http.count(r.status)
	b := fmt.Appendf(h.out, "HTTP/1.1 %d %s\r\n", r.status, http.StatusText(r.status))
	b = fmt.Appendf(b, "Date: %s\r\n", h.now().UTC().Format(http.TimeFormat))
	b = append(append(b, "Content-Type: "...), r.typ...)
	b = strconv.AppendInt(append(b, "\r\nContent-Length: "...), r.size, 10)
	if r.allow != "" {
		b = append(append(b, "\r\nAllow: "...), r.allow...)
	}
	switch {
	case h.last:
		b = append(b, "\r\nConnection: close"...)
	case h.http10:
		b = append(b, "\r\nConnection: keep-alive"...)
	}
	h.out = append(b, "\r\n\r\n"...)
	if !headOnly {
		h.body, h.bodyLeft = r.body, r.size
	}
}
