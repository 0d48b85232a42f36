package api

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/api/internal/dns"
)

// This file queries DNS servers through the transport, over UDP, and over TCP if the response is
// truncated. One goroutine sends all queries of a lookup, and then receives the responses. A lookup
// therefore takes as long as its slowest response, the order of its ops does not depend on the
// scheduler, and it leaves no op or socket behind. It reads none of the machine's files, not even
// /etc/services.
//
// Package net's resolver is unsuitable for three reasons. It reads hosts, search domains and
// timeouts from the machine, so a simulation would run differently on different machines. It
// queries the two address families in two goroutines, whose order depends on the scheduler. And
// once it has been used inside a testing/synctest bubble, a use outside the bubble crashes the
// process. Net.Resolver still offers it, with its queries sent through the host, for code that
// requires a net.Resolver.
//
// In return, this resolver has no cache, no DNSSEC and no multicast DNS, and lacks the rules of
// RFC 6724 that need the host's addresses. Destinations with a route come first, and IPv6 comes
// before IPv4. If that order is wrong, a dial tries the other family after 300 ms.

// A question is one DNS query of a lookup, together with its progress.
type question struct {
	query  dns.Message
	server netip.AddrPort // the server queried last
	sock   *socket        // connected to server while the response is awaited
	read   *call          // the pending read of the response
	buf    []byte         // the buffer of that read
	reply  dns.Message    // the response, or nil; it may report that there are no addresses
	addrs  []netip.Addr   // the addresses in reply
	err    error          // why there is no answer
	enough bool           // addrs are usable, so the other questions need no further server
}

// unanswered reports whether the question should be sent to another server.
func (q *question) unanswered() bool {
	return q.reply == nil || (q.err != nil && !errors.Is(q.err, dns.ErrNoName))
}

// failure returns the error for a question that has produced no addresses.
func (q *question) failure(name string) *net.DNSError {
	err := q.err
	if err == nil {
		err = dns.ErrNoName
	}
	return lookupError(err, name, q.server)
}

// query tries the servers in order until every question is answered. It stops early if one answer
// contains an address to which the host has a route, because a connection is then possible. It also
// stops when ctx is done, and at the deadline until, unless that is zero.
func (n *Net) query(ctx context.Context, k *Names, until time.Time, questions []*question) {
	tries := k.tries()
	for i := range tries {
		now := n.lib.timers.Now()
		if err := interruption(ctx, now, until); err != nil {
			failUnanswered(questions, err)
			return
		}
		limit := k.serverLimit(now, until, tries-i)
		n.queryServer(ctx, k.Servers[i%len(k.Servers)], limit, questions)
		if answered(questions) {
			return
		}
	}
}

// interruption returns an error if ctx is done, or if the deadline until is set and has passed.
func interruption(ctx context.Context, now, until time.Time) error {
	err := ctx.Err()
	if err == nil && !until.IsZero() && !now.Before(until) {
		return os.ErrDeadlineExceeded
	}
	return err
}

// serverLimit returns the deadline for the next server, in a lookup that has a number of tries left.
func (k *Names) serverLimit(now, until time.Time, tries int) time.Time {
	limit := now.Add(k.timeout())
	if share := attemptLimit(now, until, tries, minServerTimeout); !share.IsZero() && share.Before(limit) {
		return share
	}
	return limit
}

const (
	// minServerTimeout is the minimum time for the attempt on one server, provided that the lookup
	// has that much time left.
	minServerTimeout = time.Second

	// resolutionDelay is how long to wait for IPv6 addresses after IPv4 addresses have arrived
	// (RFC 8305, section 3).
	resolutionDelay = 50 * time.Millisecond

	// fallbackDelay is how long to wait for IPv4 addresses when IPv6 addresses have arrived. It is
	// longer, because on networks where IPv6 does not work a connection needs an IPv4 address.
	fallbackDelay = time.Second
)

// failUnanswered sets err as the error of all unanswered questions.
func failUnanswered(questions []*question, err error) {
	for _, q := range questions {
		if q.unanswered() {
			q.err = err
		}
	}
}

// answered reports whether the lookup can end.
func answered(questions []*question) bool {
	left := false
	for _, q := range questions {
		if q.enough {
			return true
		}
		left = left || q.unanswered()
	}
	return !left
}

// attemptLimit returns the deadline for the next of several tries. The tries share the remaining
// time equally, but each try gets at least minimum, as far as the remaining time allows. If until is
// zero, there is no deadline, and the result is zero too.
func attemptLimit(now, until time.Time, tries int, minimum time.Duration) time.Time {
	if until.IsZero() {
		return until
	}
	left := until.Sub(now)
	if part := max(left/time.Duration(tries), minimum); part < left {
		return now.Add(part)
	}
	return until
}

// queryServer sends the unanswered questions to one server, and waits for replies until limit.
func (n *Net) queryServer(ctx context.Context, server netip.AddrPort, limit time.Time, questions []*question) {
	d := &deadline{timers: n.lib.timers}
	d.set(limit)
	defer d.close()
	for _, q := range questions {
		if q.unanswered() {
			n.send(ctx, d, q, server)
		}
	}
	var open, truncated []*question
	for _, q := range questions {
		if q.sock != nil {
			open = append(open, q)
		}
	}
	use := func(q *question) {
		if q.err == nil {
			q.addrs, q.err = q.reply.Addrs()
		}
		reachable := func(a netip.Addr) bool { return n.reaches(ctx, a) }
		q.enough = len(questions) > 1 && slices.ContainsFunc(q.addrs, reachable)
		soon := n.lib.timers.Now().Add(q.othersDelay())
		if q.enough && soon.Before(limit) {
			d.set(soon)
			limit = soon
		}
	}
	for len(open) > 0 {
		i := n.firstRead(ctx, open)
		q := open[i]
		if !n.receive(ctx, d, q) {
			continue
		}
		open = slices.Delete(open, i, i+1)
		if q.err == nil && q.reply.Truncated() {
			truncated = append(truncated, q)
		} else {
			use(q)
		}
	}
	// Retry over TCP last, because a TCP connection may take until limit.
	for _, q := range truncated {
		q.reply, q.err = n.queryTCP(ctx, d, q)
		use(q)
	}
}

// othersDelay returns how long to wait for the other family once q has addresses.
func (q *question) othersDelay() time.Duration {
	if len(q.addrs) > 0 && q.addrs[0].Is6() {
		return fallbackDelay
	}
	return resolutionDelay
}

// firstRead waits until the read of one of the questions is done, and returns that question's
// index. It also returns when ctx is done. With a single question it returns immediately, and
// leaves the waiting to receive.
func (n *Net) firstRead(ctx context.Context, open []*question) int {
	if len(open) == 1 {
		return 0
	}
	l := n.lib
	l.mu.Lock()
	defer l.mu.Unlock()
	done := func() int {
		return slices.IndexFunc(open, func(q *question) bool { return q.err != nil || q.read.done })
	}
	i := done()
	if i < 0 {
		w := l.newWaiter()
		for _, q := range open {
			q.read.w = w
		}
		_ = l.wait(ctx, w) // the wait in receive fails too, and reports the error
		for _, q := range open {
			q.read.w = nil
		}
		l.freeWaiter(w)
		i = done()
	}
	return max(i, 0)
}

// send sends the query to a server, from a random port and with a random ID. An attacker who knows
// neither cannot forge a response (RFC 5452).
func (n *Net) send(ctx context.Context, d *deadline, q *question, server netip.AddrPort) {
	q.server = server
	var id [2]byte
	_, q.err = io.ReadFull(n.lib.cfg.Rand, id[:])
	if q.err != nil {
		return
	}
	q.query.SetID(binary.BigEndian.Uint16(id[:]))
	b, err := n.dialBounded(ctx, d, UDP, server)
	if err == nil {
		_, err = b.Write(q.query)
		if err != nil {
			_ = b.s.close()
		}
	}
	q.err = err
	if err == nil {
		q.sock = b.s
		q.buf = make([]byte, 4*dns.MaxUDP) // some servers exceed the advertised size
		q.listen(d)
	}
}

// listen starts a read for the response.
func (q *question) listen(d *deadline) {
	q.read = q.sock.call(KindRead)
	q.read.buffer(q.buf)
	q.err = d.begin(q.read)
	if q.err != nil {
		q.read.free()
		return
	}
	q.read.submit()
}

// receive waits for the pending read. If the datagram is not a response to the query, receive
// starts another read and returns false. The sender needs no check, because the socket is connected
// to the server.
func (n *Net) receive(ctx context.Context, d *deadline, q *question) bool {
	var reply dns.Message
	if q.err == nil {
		q.read.wait(ctx)
		d.end(q.read)
		reply = q.buf[:q.read.op.N]
		q.err = q.read.op.Err
		q.read.free()
		if q.err == nil && !reply.Answers(q.query) {
			q.listen(d)
			return false
		}
	}
	_ = q.sock.close()
	q.sock = nil
	q.read = nil
	q.buf = nil
	if q.err == nil {
		q.reply = reply
	}
	return true
}

// queryTCP repeats the query over TCP (RFC 7766).
func (n *Net) queryTCP(ctx context.Context, d *deadline, q *question) (dns.Message, error) {
	b, err := n.dialBounded(ctx, d, TCP, q.server)
	if err != nil {
		return nil, err
	}
	defer b.s.close()
	if _, err := b.Write(frame(q.query)); err != nil {
		return nil, err
	}
	var size [2]byte
	if _, err := io.ReadFull(b, size[:]); err != nil {
		return nil, noReply(err)
	}
	reply := make(dns.Message, binary.BigEndian.Uint16(size[:]))
	if _, err := io.ReadFull(b, reply); err != nil {
		return nil, noReply(err)
	}
	if !reply.Answers(q.query) {
		return nil, dns.Malformed
	}
	return reply, nil
}

func noReply(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return dns.NoReply
	}
	return err
}

// frame prefixes a message with its length, for sending over TCP (RFC 1035, section 4.2.2).
func frame(m dns.Message) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(m)), uint16(len(m))), m...)
}

// A boundedSocket is a socket whose calls are limited by a context and a deadline. Both belong to the
// single lookup that uses the socket.
type boundedSocket struct {
	s   *socket
	ctx context.Context
	d   *deadline
}

// dialBounded creates a socket and connects it to addr.
func (n *Net) dialBounded(ctx context.Context, d *deadline, nw Network, addr netip.AddrPort) (boundedSocket, error) {
	transport := n.lib.transport
	if n.queryTransport != nil {
		if other := (*n.queryTransport)(addr); other != nil {
			transport = other
		}
	}
	s, err := n.lib.newSocket(ctx, transport, nw, addr, nil)
	if err != nil {
		return boundedSocket{}, err
	}
	b := boundedSocket{s, ctx, d}
	c := s.call(KindConnect)
	c.op.Addr = addr
	_, err = b.run(c)
	if err != nil {
		_ = s.close()
	}
	return b, err
}

// run runs a call and frees it.
func (b boundedSocket) run(c *call) (Result, error) {
	defer c.free()
	if err := b.d.begin(c); err != nil {
		return Result{}, err
	}
	c.run(b.ctx)
	b.d.end(c)
	return c.op.Result, c.op.Err
}

func (b boundedSocket) Read(p []byte) (int, error) {
	c := b.s.call(KindRead)
	c.buffer(p)
	r, err := b.run(c)
	if err == nil && r.EOF {
		err = io.EOF
	}
	return r.N, err
}

func (b boundedSocket) Write(p []byte) (int, error) {
	c := b.s.call(KindWrite)
	c.buffer(p)
	r, err := b.run(c)
	return r.N, err
}
