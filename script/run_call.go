package script

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A descriptor is a socket of the program under test. Scripts number them.
type descriptor struct {
	qd      api.QD
	network api.Network
	wrote   uint32 // bytes written to the stream
	read    uint32
}

// pending is the op of a step.
type pending struct {
	step  int
	fd    *descriptor
	token api.Token
	done  bool
	at    time.Duration // when it was done
	n     int
	data  []byte
	off   uint32 // offset of data in the stream
	from  netip.AddrPort
	qd    api.QD // of an accept
	err   error
}

// blocked is a call that must return at a certain time: the op of its own step, or the op that a
// wait waits for.
type blocked struct {
	step       int
	op         *pending
	start, end time.Duration
}

// pollCompletions records the completions of the host's APIs.
func (r *runner) pollCompletions() {
	var cs [16]api.Completion
	for n := r.lib.Poll(cs[:]); n > 0; n = r.lib.Poll(cs[:]) {
		for _, c := range cs[:n] {
			if p := r.tokens[c.Token]; p != nil { // else the op was canceled by cancelOp
				delete(r.tokens, c.Token)
				p.setResult(&c, r.now)
				r.trace.completed(r.now, &r.s.steps[p.step], p)
			}
			c.SGA.Free()
		}
	}
}

func (p *pending) setResult(c *api.Completion, at time.Duration) {
	p.done, p.at, p.n, p.from, p.err, p.qd = true, at, c.N, c.From, c.Err, c.New
	if c.Op != api.OpPop {
		return
	}
	for _, s := range c.SGA.Segs {
		p.data = append(p.data, s...)
	}
	if p.off = p.fd.read; p.fd.network.Stream() {
		p.fd.read += uint32(p.n)
	}
}

func (r *runner) call(i int) error {
	st := &r.s.steps[i]
	c := st.call
	if c.name == "wait" {
		return r.wait(i)
	}
	d := r.fds[c.fd]
	if d == nil && c.name != "socket" {
		d = &descriptor{} // an invalid one, for which the host returns an error
	}
	if !c.mayWait() {
		n, err := r.immediate(c, d)
		r.trace.returned(r.now, st, n, err)
		if e := r.driveHost(); e != nil {
			return e
		}
		if why := c.want.compare(n, err); why != "" {
			return r.fail(st, c.want.at, "%s", why)
		}
		return nil
	}
	p := &pending{step: i, fd: d}
	r.pending[i] = p
	if p.token, p.err = r.submit(c, d); p.err != nil {
		p.done, p.at = true, r.now
	} else {
		r.tokens[p.token] = p
	}
	if err := r.driveHost(); err != nil {
		return err
	}
	switch {
	case c.hasEnd:
		r.block(i, p)
		return nil
	case c.waited:
		return nil
	case p.done:
		return r.result(st, c.want, p)
	case c.want.errno == "EAGAIN" || c.want.errno == "EWOULDBLOCK" || c.want.errno == "EINPROGRESS":
		return r.cancelOp(p)
	}
	return r.fail(st, c.at, "%s does not return", c.name)
}

// cancelOp cancels an op whose call is expected not to wait.
func (r *runner) cancelOp(p *pending) error {
	delete(r.tokens, p.token)
	if err := r.lib.Cancel(p.token); err != nil {
		return err
	}
	return r.driveHost()
}

// wait checks the wait of a step. The op must be done, or, if the wait has an end, be done then.
func (r *runner) wait(i int) error {
	st := &r.s.steps[i]
	c := st.call
	p := r.pending[c.waitsFor]
	if err := r.driveHost(); err != nil {
		return err
	}
	switch {
	case c.hasEnd:
		r.block(i, p)
		return nil
	case !p.done:
		of := &r.s.steps[c.waitsFor]
		return r.fail(st, c.at, "%s of line %d is not over", of.call.name, of.line)
	}
	return r.waited(st, p)
}

// waited checks the result of a wait. A wait with the result 0 expects that of the call itself.
func (r *runner) waited(st *step, p *pending) error {
	want := st.call.want
	if of := r.s.steps[p.step].call; want.errno == "" && want.n == 0 && !want.any {
		at := want.at
		want = of.want
		want.at = at
	}
	return r.result(st, want, p)
}

func (r *runner) block(i int, p *pending) {
	c := r.s.steps[i].call
	b := &blocked{step: i, op: p, start: r.clock, end: c.end}
	if r.s.steps[i].when.relative {
		b.end += r.clock
	}
	r.blocked = append(r.blocked, b)
}

// checkBlocked checks the calls that must return at a certain time.
func (r *runner) checkBlocked() error {
	kept := r.blocked[:0]
	tolerance := r.s.settings.tolerance
	for _, b := range r.blocked {
		st := &r.s.steps[b.step]
		c := st.call
		switch at := max(b.op.at, b.start); {
		case !b.op.done && r.now <= b.end+tolerance:
			kept = append(kept, b)
		case !b.op.done:
			e := r.s.errorAt(st.line, c.endAt, fmt.Sprintf("%s does not return until %s", c.name, seconds(r.now)))
			if len(r.queue) > 0 { // a packet that no line expected may be the reason
				e.Seen = r.queue[0].String()
			}
			return e
		case at < b.end-tolerance || at > b.end+tolerance:
			if err := r.blockedResult(st, b.op); err != nil {
				return err
			}
			return r.fail(st, c.endAt, "%s has returned at %s, expected at %s", c.name, seconds(at), seconds(b.end))
		default:
			if err := r.blockedResult(st, b.op); err != nil {
				return err
			}
		}
	}
	r.blocked = kept
	return nil
}

func (r *runner) blockedResult(st *step, p *pending) error {
	if st.call.name == "wait" {
		return r.waited(st, p)
	}
	return r.result(st, st.call.want, p)
}

// result checks what an op has returned, against the expected result of a step.
func (r *runner) result(st *step, want result, p *pending) error {
	c := r.s.steps[p.step].call
	n := int64(p.n)
	switch {
	case p.err != nil:
	case c.name == "accept":
		r.fds[r.acceptedFD(c, want)] = &descriptor{qd: p.qd, network: p.fd.network}
		n = want.n
	case c.name == "connect" || c.name == "close":
		n = 0
	}
	if why := want.compare(n, p.err); why != "" {
		return r.fail(st, want.at, "%s: %s", c.name, why)
	}
	if p.err != nil {
		return nil
	}
	return r.checkContent(c, p)
}

// acceptedFD returns the descriptor of an accepted socket: the one in the script, or else the next
// free one.
func (r *runner) acceptedFD(c *call, want result) int {
	if want.n > 0 {
		return int(want.n)
	}
	fd := c.fd
	for n := range r.fds {
		fd = max(fd, n)
	}
	return fd + 1
}

// checkContent checks the bytes of a read, and the sender of a datagram.
func (r *runner) checkContent(c *call, p *pending) error {
	if c.name != "read" && c.name != "recv" && c.name != "recvfrom" {
		return nil
	}
	of := &r.s.steps[p.step]
	switch a := c.arg(0); {
	case a.kind == argData && string(a.data) != string(p.data):
		return r.fail(of, a.at, "%s: the bytes differ: expected %s, seen %s", c.name, dataText(a.data), dataText(p.data))
	case a.kind == argEllipsis && !r.s.sendsText() && p.fd.network != api.ICMP4 && p.fd.network != api.ICMP6:
		if want := pattern(p.off, p.n); string(want) != string(p.data) {
			return r.fail(of, a.at, "%s: these are not the bytes that were sent: expected %s, seen %s", c.name, dataText(want), dataText(p.data))
		}
	}
	if a := c.arg(3); c.name == "recvfrom" && a.kind != argEllipsis {
		if want := r.address(a, false); want != p.from {
			return r.fail(of, a.at, "recvfrom: the datagram is from %v, expected %v", p.from, want)
		}
	}
	return nil
}

// compare describes how a result differs from the expected one, and returns "" if it does not.
func (w result) compare(n int64, err error) string {
	switch {
	case w.any:
		return ""
	case err == nil && w.errno == "" && n == w.n:
		return ""
	case err != nil && w.errno != "" && errors.Is(err, errnos[w.errno]):
		return ""
	case err != nil && errnoOf(err) == 0: // the runner's own, as for another value of an option
		return err.Error()
	case err != nil:
		return fmt.Sprintf("the result differs: expected %v, seen %s (%v)", w, errnoName(err), err)
	}
	return fmt.Sprintf("the result differs: expected %v, seen %d", w, n)
}
