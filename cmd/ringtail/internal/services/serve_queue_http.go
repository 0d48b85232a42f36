package services

import "github.com/ringtail-net/ringtail/api"

// maxLinger limits the bytes that are read from a client after the last reply. Closing at once
// would reset the connection, and the client could lose the reply (RFC 9112, section 9.6).
const maxLinger = 16 << 20

// An httpProtocol runs an HTTP session: it pushes the bytes of the session, and pops only when
// there are none. One push or one pop is in flight at any time.
type httpProtocol struct {
	session   *session
	lingering bool
	lingered  int
}

func (w *httpProtocol) begin(c *queueConn) error { return c.pop() }

func (w *httpProtocol) popped(c *queueConn, data api.SGA) error {
	defer data.Free()
	if w.lingering {
		if w.lingered += data.Len(); w.lingered > maxLinger {
			return errDone
		}
		return c.pop()
	}
	for _, seg := range data.Segs {
		w.session.feed(seg)
	}
	return w.proceed(c)
}

func (w *httpProtocol) ended(c *queueConn) error {
	if w.lingering {
		return errDone
	}
	w.session.end()
	return w.proceed(c)
}

func (w *httpProtocol) pushed(c *queueConn, data api.SGA) error {
	data.Free()
	return w.proceed(c)
}

// proceed submits the next op of the session.
func (w *httpProtocol) proceed(c *queueConn) error {
	data := c.f.lib.Alloc(chunk)
	if n := w.session.fill(data.Segs[0]); n > 0 {
		data.Segs[0] = data.Segs[0][:n]
		return c.push(data)
	}
	data.Free()
	switch {
	case !w.session.over():
		return c.pop()
	case w.session.ended:
		return errDone
	}
	w.lingering = true
	if err := c.f.lib.Shutdown(c.qd, api.ShutWrite); err != nil {
		return err
	}
	return c.pop()
}
