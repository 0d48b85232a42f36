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

// This file queries DNS servers over the transport: by UDP, and by TCP if the reply does not fit.
// One goroutine sends all the questions of a lookup, and then receives the replies. So a lookup
// takes as long as its slowest reply, the order of its ops does not depend on a scheduler, and when
// it ends no op or socket of it is left. It reads no file of the machine, not even /etc/services.
//
// Package net's resolver reads hosts, search domains and timeouts from the machine, so a simulation would run
// differently on two machines. It queries both families in two goroutines, in the scheduler's order. And after its
// first use inside a testing/synctest bubble, a use outside ends the process. Net.Resolver returns it all the same,
// with queries over the host, for code that needs a net.Resolver.
//
// The price: no cache, no DNSSEC, no multicast DNS, and none of the rules of RFC 6724 that need the host's addresses.
// Destinations with a route come first, IPv6 before IPv4. If that order is wrong, a dial tries the other family after
// 300 ms.

type question struct {
	query  dns.Message
	server netip.AddrPort // the server queried last
	sock   *socket        // connected to server, while the reply is awaited
	read   *call          // of the reply
	buf    []byte         // of the read
	reply  dns.Message    // nil: none yet. It may report that there are no addresses
	addrs  []netip.Addr   // in reply
	err    error          // the reason if there is no answer
	enough bool           // the lookup does not wait for the other questions
}

// unanswered reports whether another server is to be queried.
func (q *question) unanswered() bool {
	return q.reply == nil || q.err != nil && !errors.Is(q.err, dns.ErrNoName)
}

// failure returns the error of a question whose answer has no addresses.
func (q *question) failure(name string) *net.DNSError {
	err := q.err
	if err == nil {
		err = dns.ErrNoName
	}
	return lookupError(err, name, q.server)
}

// query queries the servers in order, until every question is answered, or one of them with
// addresses that the host has a route to. In the latter case a connection can be made, so the
// lookup does not query further servers. The lookup also ends when ctx ends, and at the deadline until,
// unless that is zero.
func (n *Net) query(ctx context.Context, k *Names, until time.Time, questions []*question) {
	tries := k.tries()
	for i := range tries {
		now, err := n.lib.timers.Now(), ctx.Err()
		if err == nil && !until.IsZero() && !now.Before(until) {
			err = os.ErrDeadlineExceeded
		}
		if err != nil {
			failOpen(questions, err)
			return
		}
		limit := now.Add(k.timeout())
		if s := attemptLimit(now, until, tries-i, leastForServer); !s.IsZero() && s.Before(limit) {
			limit = s
		}
		n.queryServer(ctx, k.Servers[i%len(k.Servers)], limit, questions)
		if answered(questions) {
			return
		}
	}
}

const (
	// leastForServer is the minimum time for a server, if there is so much left.
	leastForServer = time.Second

	// resolutionDelay is how long to wait for IPv6 addresses when IPv4 addresses have arrived (RFC 8305,
	// section 3).
	resolutionDelay = 50 * time.Millisecond

	// fallbackDelay is how long to wait for IPv4 addresses when IPv6 addresses have arrived. It is
	// longer, because on networks where IPv6 does not work a connection needs an IPv4 address.
	fallbackDelay = time.Second
)

func failOpen(questions []*question, err error) {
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

// attemptLimit returns the deadline of the next of several tries. They share the time that is left
// equally, but each try gets the minimum least, if so much is left. Without a deadline until is zero,
// and so is the result.
func attemptLimit(now, until time.Time, tries int, least time.Duration) time.Time {
	if until.IsZero() {
		return until
	}
	left := until.Sub(now)
	if part := max(left/time.Duration(tries), least); part < left {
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
		q.enough = len(questions) > 1 && slices.ContainsFunc(q.addrs, func(a netip.Addr) bool { return n.reaches(ctx, a) })
		if soon := n.lib.timers.Now().Add(q.othersDelay()); q.enough && soon.Before(limit) {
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
	for _, q := range truncated { // last, because a TCP connection may take until limit
		q.reply, q.err = n.queryTCP(ctx, d, q)
		use(q)
	}
}

// othersDelay returns how long to wait for addresses of the other family when q has some.
func (q *question) othersDelay() time.Duration {
	if len(q.addrs) > 0 && q.addrs[0].Is6() {
		return fallbackDelay
	}
	return resolutionDelay
}

// firstRead waits until the read of one of the questions is done, and returns the index of that
// question. It also returns when ctx ends. For a single question it returns at once: receive waits.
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
		_ = l.wait(ctx, w) // receive reports the error: its wait fails, too
		for _, q := range open {
			q.read.w = nil
		}
		l.freeWaiter(w)
		i = done()
	}
	return max(i, 0)
}

// send sends the query to a server, from a random port and with a random ID. An attacker who knows
// neither cannot forge a reply (RFC 5452).
func (n *Net) send(ctx context.Context, d *deadline, q *question, server netip.AddrPort) {
	q.server = server
	var id [2]byte
	if _, q.err = io.ReadFull(n.lib.cfg.Rand, id[:]); q.err != nil {
		return
	}
	q.query.SetID(binary.BigEndian.Uint16(id[:]))
	b, err := n.dialBounded(ctx, d, UDP, server)
	if err == nil {
		if _, err = b.Write(q.query); err != nil {
			_ = b.s.close()
		}
	}
	if q.err = err; err == nil {
		q.sock, q.buf = b.s, make([]byte, 4*dns.MaxUDP) // some servers send more than was asked for
		q.listen(d)
	}
}

// listen starts a read.
func (q *question) listen(d *deadline) {
	q.read = q.sock.call(KindRead)
	q.read.buffer(q.buf)
	if q.err = d.begin(q.read); q.err != nil {
		q.read.free()
		return
	}
	q.read.submit()
}

// receive waits for the end of the read. It returns false if the datagram does not answer the query:
// then another read has begun. The socket is connected, so it receives only from the server.
func (n *Net) receive(ctx context.Context, d *deadline, q *question) bool {
	var reply dns.Message
	if q.err == nil {
		q.read.wait(ctx)
		d.end(q.read)
		reply, q.err = q.buf[:q.read.op.N], q.read.op.Err
		q.read.free()
		if q.err == nil && !reply.Answers(q.query) {
			q.listen(d)
			return false
		}
	}
	_ = q.sock.close()
	q.sock, q.read, q.buf = nil, nil, nil
	if q.err == nil {
		q.reply = reply
	}
	return true
}

// queryTCP queries the server by TCP (RFC 7766).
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
	if _, err = io.ReadFull(b, size[:]); err != nil {
		return nil, noReply(err)
	}
	reply := make(dns.Message, binary.BigEndian.Uint16(size[:]))
	if _, err = io.ReadFull(b, reply); err != nil {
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

// frame puts the length in front of a message, as in a stream (RFC 1035, section 4.2.2).
func frame(m dns.Message) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(m)), uint16(len(m))), m...)
}

// A bounded is a socket whose calls end with a context and a deadline. Both are those of the one call
// of the resolver that uses the socket.
type bounded struct {
	s   *socket
	ctx context.Context
	d   *deadline
}

// dialBounded makes a socket and connects it.
func (n *Net) dialBounded(ctx context.Context, d *deadline, nw Network, addr netip.AddrPort) (bounded, error) {
	s, err := n.lib.newSocket(ctx, n.lib.transport, nw, addr, nil)
	if err != nil {
		return bounded{}, err
	}
	b := bounded{s, ctx, d}
	c := s.call(KindConnect)
	c.op.Addr = addr
	if _, err = b.run(c); err != nil {
		_ = s.close()
	}
	return b, err
}

// run runs a call and frees it.
func (b bounded) run(c *call) (Result, error) {
	defer c.free()
	if err := b.d.begin(c); err != nil {
		return Result{}, err
	}
	c.run(b.ctx)
	b.d.end(c)
	return c.op.Result, c.op.Err
}

func (b bounded) Read(p []byte) (int, error) {
	c := b.s.call(KindRead)
	c.buffer(p)
	r, err := b.run(c)
	if err == nil && r.EOF {
		err = io.EOF
	}
	return r.N, err
}

func (b bounded) Write(p []byte) (int, error) {
	c := b.s.call(KindWrite)
	c.buffer(p)
	r, err := b.run(c)
	return r.N, err
}
