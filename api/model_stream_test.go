package api_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

type modelListener struct {
	host    *modelHost
	qd      api.QD
	addr    netip.AddrPort
	closed  bool
	dropped bool // an accept was dropped: a stream may be missing
	accepts int  // pending
}

// A stream is a connection, identified by the port of the end that connects. Direction 0 goes from
// there to the accepted end, direction 1 back.
type stream struct {
	port       uint16
	listener   *modelListener
	ends       [2]*streamEnd // the second is nil until it is accepted
	directions [2]direction

	// cut is set if an end was closed while the other could still send to it, or if the connection
	// may have failed: bytes may be lost, and ops may fail.
	cut        bool
	refused    bool // the listener was closed before the connect, and no shutdown has aborted the handshake
	connecting bool
	connected  bool
}

// keepAlive is set on all sockets: it ends the wait for a peer whose reset was lost.
var keepAlive = api.KeepAlive{On: true, Idle: 10 * time.Second, Interval: 10 * time.Second, Count: 9}

// A streamEnd pushes into one direction and pops from the other.
type streamEnd struct {
	s    *stream
	side int
	host *modelHost
	qd   api.QD

	closed, shut bool // shut: for writing
	pushes, pops int  // pending
	over         bool // a pop has returned the end of the stream, or an error
}

func (e *streamEnd) String() string {
	if e == nil {
		return "an end that nobody has accepted"
	}
	return fmt.Sprintf("end %d of the stream from port %d (QD %d, closed %v, shut %v, over %v, %d pushes, %d pops)",
		e.side, e.s.port, e.qd, e.closed, e.shut, e.over, e.pushes, e.pops)
}

func (e *streamEnd) in() *direction  { return &e.s.directions[1-e.side] }
func (e *streamEnd) out() *direction { return &e.s.directions[e.side] }

// early reports whether the end is not connected yet, according to the completions so far.
func (e *streamEnd) early() bool { return e.side == 0 && !e.s.connected }

// A direction is one of the two byte streams of a connection.
type direction struct {
	pushes []*modelPush
	pops   []*modelPop
	shut   bool // its sender was shut, or closed
	holes  bool // bytes were lost with dropped pops, or it is not known how many were pushed
}

type modelPush struct {
	seed uint64
	size int
	n    int // accepted
}

type modelPop struct {
	p   []byte
	eof bool
}

func (p *modelPush) content() []byte {
	b := make([]byte, (p.size+7)/8*8)
	r := rand.NewPCG(p.seed, uint64(p.size))
	for i := 0; i < len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], r.Uint64())
	}
	return b[:p.size]
}

func (h *modelHost) socket() api.QD {
	qd := h.tag(must1(h.lib.Socket(api.TCP)))
	for _, o := range h.options {
		must(h.lib.SetOption(qd, o))
	}
	return qd
}

// connect starts a stream from a port of its own.
func (h *modelHost) connect(ln *modelListener) *streamEnd {
	m := h.m
	m.port++
	s := &stream{port: m.port, listener: ln, cut: ln.closed || ln.dropped, refused: ln.closed}
	e := &streamEnd{s: s, host: h, qd: h.socket()}
	must(h.lib.Bind(e.qd, netip.AddrPortFrom(h.addr, m.port)))
	must(h.lib.SetOption(e.qd, keepAlive))
	s.ends[0] = e
	m.streams = append(m.streams, s)
	s.connecting = h.submit(&modelOp{op: api.OpConnect, qd: e.qd, addr: ln.addr, end: e})
	return e
}

func (h *modelHost) connected(o *modelOp, c api.Completion) {
	s := o.end.s
	s.connecting, s.connected = false, c.Err == nil
	if c.Err != nil && !s.cut {
		h.m.errorf("connect: %v; its listener is open", c.Err)
	}
	if c.Err != nil && s.refused && !errors.Is(c.Err, syscall.ECONNREFUSED) && !errors.Is(c.Err, syscall.ECANCELED) {
		h.m.errorf("connect: %v; its listener is closed", c.Err)
	}
}

func (ln *modelListener) accept() {
	o := &modelOp{op: api.OpAccept, qd: ln.qd, listener: ln}
	if ln.host.submit(o) {
		ln.accepts++
	}
}

func (h *modelHost) accepted(o *modelOp, c api.Completion) {
	ln := o.listener
	ln.accepts--
	if c.Err != nil {
		if !errors.Is(c.Err, syscall.ECANCELED) {
			h.m.errorf("accept: %v", c.Err)
		}
		return
	}
	for _, s := range h.m.streams {
		if c.From != netip.AddrPortFrom(s.ends[0].host.addr, s.port) || s.listener != ln {
			continue
		}
		if s.ends[1] != nil {
			h.m.errorf("the connection from %v is accepted twice", c.From)
		}
		s.ends[1] = &streamEnd{s: s, side: 1, host: h, qd: h.tag(c.New)}
		if err := h.lib.SetOption(c.New, keepAlive); err != nil && !errors.Is(err, net.ErrClosed) { // exit may have begun
			panic(err)
		}
		return
	}
	h.m.errorf("accepted a connection from %v: there is none", c.From)
}

// push pushes size bytes in a number of segments.
func (e *streamEnd) push(size, segs int, own bool) {
	p := &modelPush{seed: uint64(e.s.port)<<32 | uint64(e.side)<<31 | uint64(len(e.out().pushes)), size: size}
	b := p.content()
	var sga api.SGA
	if own {
		for i := range segs {
			sga.Segs = append(sga.Segs, b[size*i/segs:size*(i+1)/segs])
		}
		sga = api.SGAOf(sga.Segs...)
	} else {
		sga = e.host.alloc(b)
	}
	if !e.host.submit(&modelOp{op: api.OpPush, qd: e.qd, sga: sga, end: e, push: p}) {
		return
	}
	e.pushes++
	e.out().pushes = append(e.out().pushes, p)
}

func (m *model) pushed(o *modelOp, c api.Completion) {
	e := o.end
	e.pushes--
	o.push.n = c.N
	switch size := o.push.size; {
	case c.N < 0, c.N > size, c.Err == nil && c.N != size, c.SGA.Len() != size:
		m.errorf("push of %d bytes: %+v", size, c)
	case c.Err == nil, errors.Is(c.Err, syscall.ECANCELED), e.s.cut:
	case e.shut && errors.Is(c.Err, syscall.EPIPE):
	default:
		m.errorf("%v: %v", e, c.Err)
	}
}

func (e *streamEnd) pop(size int) {
	p := &modelPop{}
	o := &modelOp{op: api.OpPop, qd: e.qd, end: e, pop: p, max: size}
	if e.host.submit(o) {
		e.pops++
		e.in().pops = append(e.in().pops, p)
	}
}

func (m *model) popped(o *modelOp, c api.Completion) {
	e := o.end
	e.pops--
	o.pop.p, o.pop.eof = c.SGA.Append(nil), c.EOF
	e.over = e.over || c.EOF || c.Err != nil && !errors.Is(c.Err, syscall.ECANCELED)
	switch {
	case c.N != len(o.pop.p), c.N > cmp.Or(o.max, 64<<10), c.N == 0 && c.Err == nil && !c.EOF, c.N > 0 && (c.EOF || c.Err != nil), c.Truncated:
		m.errorf("pop of at most %d bytes: %+v", o.max, c)
	case c.EOF && !e.in().shut && !e.s.cut:
		m.errorf("the end of a stream that has not ended: %v", e)
	case c.Err == nil, errors.Is(c.Err, syscall.ECANCELED), e.s.cut:
	default:
		m.errorf("%v: %v", e, c.Err)
	}
}

func (e *streamEnd) shutdown(how api.Shut) {
	again := e.shut // then it may fail, because both directions are shut
	if how&api.ShutRead != 0 {
		e.s.cut = true
	}
	if how&api.ShutWrite != 0 {
		e.shut = true
		e.out().shut = true
	}
	err := e.host.lib.Shutdown(e.qd, how)
	if e.closed != errors.Is(err, syscall.EBADF) || err != nil && !e.closed && !e.s.cut && !again {
		e.host.m.errorf("shutdown: %v: %v", e, err)
	}
}

// close closes an end. Unless a pop has returned the end of the stream, later bytes from the peer
// are answered by a reset. A push that the close cuts off also becomes a reset.
func (e *streamEnd) close(async, reset bool) {
	if reset && !e.closed {
		must(e.host.lib.SetOption(e.qd, api.Linger(0)))
	}
	o := &modelOp{op: api.OpClose, qd: e.qd, end: e}
	e.s.cut = e.s.cut || reset || !e.over || e.pushes > 0
	e.out().shut = true
	if async {
		e.host.submit(o)
	} else if err := e.host.lib.Close(e.qd); e.closed != (err != nil) || err != nil && !errors.Is(err, syscall.EBADF) {
		e.host.m.errorf("close: %v: %v", e, err)
	}
	e.closed = true
}

// close closes a listener. Connections that wait for an accept are reset.
func (ln *modelListener) close() {
	if ln.closed {
		return
	}
	ln.closed = true
	for _, s := range ln.host.m.streams {
		if s.listener == ln && s.ends[1] == nil {
			s.cut = true
		}
	}
	must(ln.host.lib.Close(ln.qd))
}

// drain makes one step towards the end of all streams: every listener accepts, and every end pops,
// and shuts down when its pushes are done.
func (m *model) drain() (done bool) {
	done = true
	for _, s := range m.streams {
		if s.ends[1] == nil && !s.listener.closed {
			done = done && (s.cut || s.listener.dropped)
			if s.listener.accepts == 0 {
				s.listener.accept()
			}
		}
		for _, e := range s.ends {
			switch {
			case e == nil || e.closed:
				continue
			case e.side == 0 && s.connecting:
				done = false
				continue
			case e.early(): // the connect failed, or was canceled and may still succeed
				e.close(false, false)
				continue
			}
			if e.pops == 0 && !e.over {
				e.pop(32 << 10)
			}
			if e.pushes == 0 && !e.shut {
				e.shutdown(api.ShutWrite)
			}
			if other := s.ends[1-e.side]; s.cut && e.over && e.shut && other != nil && other.pushes > 0 {
				// It was shut for reading before the peer's pushes, which fill its window now.
				// Close ends them.
				e.close(false, false)
				continue
			}
			done = done && e.over && e.pushes == 0
		}
	}
	return done
}

func (m *model) closeAll() {
	for _, s := range m.streams {
		for _, e := range s.ends {
			if e != nil && !e.closed {
				e.close(e.side == 0, false)
			}
		}
	}
	for _, ln := range m.listeners {
		ln.close()
	}
	for _, d := range m.dgrams {
		d.close()
	}
	for _, q := range m.memories {
		q.close()
	}
}

// compare compares the pushed bytes of a stream with the popped ones.
func (m *model) compare(s *stream) {
	for i := range s.directions {
		t := &s.directions[i]
		var in, out []byte
		for _, p := range t.pushes {
			in = append(in, p.content()[:p.n]...)
		}
		eof := false
		for _, p := range t.pops {
			if eof && len(p.p) > 0 && !s.cut { // ShutRead ends a pop, and not the peer's pushes
				m.errorf("stream from port %d, direction %d: %d bytes after its end", s.port, i, len(p.p))
			}
			out, eof = append(out, p.p...), eof || p.eof
		}
		switch {
		case t.holes:
		case !bytes.HasPrefix(in, out):
			m.errorf("stream from port %d, direction %d: of %d bytes %d came out, not the same", s.port, i, len(in), len(out))
		case !s.cut && (len(in) != len(out) || !eof):
			m.errorf("stream from port %d, direction %d: of %d bytes %d came out, end %v", s.port, i, len(in), len(out), eof)
		}
	}
}
