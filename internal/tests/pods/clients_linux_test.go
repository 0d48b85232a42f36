//go:build pods

package pods

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// clientPatience is how long a client waits. A stale neighbor entry lasts longer, so no client
	// is rescued by the expiry of one.
	clientPatience = 20 * time.Second

	// afterRetransmission includes the first retransmission of a SYN. The kernel accepts that one
	// if the host has handed the client over.
	afterRetransmission = 1200 * time.Millisecond

	// pause separates the requests of a client.
	pause = 25 * time.Millisecond
)

// An outcome is what happens to a client. On the control, the kernel stands in for the host.
type outcome string

const (
	refused     outcome = "refused"
	byHost      outcome = "served by the host"
	byKernel    outcome = "served by the kernel"
	byEither    outcome = "served by the host or the kernel"
	byContainer outcome = "served by the container"
	byProxy     outcome = "served through the proxy"
	onlyByHost  outcome = "served by the host, although the kernel refuses it"
)

// A client is a source address outside, with the outcome that it must have.
type client struct {
	from string
	to   string // 10.0.0.2:80 if empty
	udp  bool
	want outcome

	hasExtension bool // its IPv6 packets have a header with destination options
}

// direct is an ordinary client behind the router.
var direct = client{from: "10.9.0.1", want: byHost}

func (c client) wanting(want outcome) client {
	c.want = want
	return c
}

// times returns n copies of a client, with consecutive source addresses.
func (c client) times(n int) []client {
	var clients []client
	from := netip.MustParseAddr(c.from)
	for range n {
		c.from = from.String()
		clients = append(clients, c)
		from = from.Next()
	}
	return clients
}

// expected returns the outcome that a client must have on the rig's device.
func (r *rig) expected(c client) outcome {
	switch {
	case c.want == onlyByHost && !r.hasHost():
		return refused
	case c.want == onlyByHost && c.udp:
		return byEither // a datagram does not show its carrier
	case c.want == onlyByHost:
		return byHost
	case c.want == byHost && !r.hostServes():
		return byKernel
	}
	return c.want
}

func (r *rig) source(c client) netip.Addr { return netip.MustParseAddr(r.translate(c.from)) }

func (r *rig) dial(ctx context.Context, c client) (conn net.Conn, err error) {
	from := netip.AddrPortFrom(r.source(c), 0)
	network := "tcp"
	dialer := net.Dialer{Timeout: clientPatience, LocalAddr: net.TCPAddrFromAddrPort(from)}
	if c.udp {
		network = "udp"
		dialer.LocalAddr = net.UDPAddrFromAddrPort(from)
	}
	if c.hasExtension {
		dialer.Control = func(_, _ string, raw syscall.RawConn) (err error) {
			const padding = "\x00\x00\x01\x04\x00\x00\x00\x00"
			raw.Control(func(fd uintptr) {
				err = syscall.SetsockoptString(int(fd), syscall.SOL_IPV6, syscall.IPV6_DSTOPTS, padding)
			})
			return err
		}
	}
	err = r.outside.Do(func() error {
		conn, err = dialer.DialContext(ctx, network, r.translate(cmp.Or(c.to, "10.0.0.2:80")))
		return err
	})
	return conn, err
}

// exchange sends a request and returns the response.
func exchange(c net.Conn, timeout time.Duration) (resp response, err error) {
	c.SetDeadline(time.Now().Add(timeout))
	if _, err := io.WriteString(c, "\n"); err != nil {
		return resp, err
	}
	err = json.NewDecoder(c).Decode(&resp)
	return resp, err
}

// keepUsing sends requests on a connection for a while.
func keepUsing(c net.Conn, d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(pause)
		if _, err := exchange(c, clientPatience); err != nil {
			return err
		}
	}
	return nil
}

// firstResponse sends the first request of a client. It repeats a datagram, as UDP clients do.
func firstResponse(ctx context.Context, conn net.Conn, c client) (response, error) {
	if !c.udp {
		return exchange(conn, clientPatience)
	}
	ctx, cancel := context.WithTimeout(ctx, clientPatience)
	defer cancel()
	for {
		resp, err := exchange(conn, 10*pause)
		if !errors.Is(err, os.ErrDeadlineExceeded) || ctx.Err() != nil {
			return resp, err
		}
	}
}

var errOtherCarrier = errors.New("wrong carrier")

// open connects a client that must be served, and checks its first response.
func (r *rig) open(c client) (net.Conn, error) {
	conn, err := r.dial(r.t.Context(), c)
	if err != nil {
		r.count(c, refused)
		return nil, err
	}
	resp, err := firstResponse(r.t.Context(), conn, c)
	r.count(c, cmp.Or(resp.By, refused))
	want := r.expected(c)
	switch {
	case err != nil:
		err = fmt.Errorf("%v has connected, but gets no response: %w", conn.LocalAddr(), err)
	case resp.By != want && (want != byEither || resp.By != byHost && resp.By != byKernel):
		err = fmt.Errorf("%w: %v is %s, but must be %s", errOtherCarrier, conn.LocalAddr(), resp.By, want)
	case resp.Peer != addrPort(conn.LocalAddr()):
		err = fmt.Errorf("the program sees %v as %v", conn.LocalAddr(), resp.Peer)
	default:
		return conn, nil
	}
	conn.Close()
	return nil, err
}

func (r *rig) count(c client, by outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.udp {
		r.opened[by]++
	}
}

// visit uses a new connection of a client that must be served, for a while.
func (r *rig) visit(c client, d time.Duration) error {
	conn, err := r.open(c)
	if err != nil {
		return err
	}
	defer conn.Close()
	return keepUsing(conn, d)
}

// knock tries a client that must be refused, until ctx is done.
func (r *rig) knock(ctx context.Context, c client) error {
	conn, err := r.dial(ctx, c)
	if err == nil {
		defer conn.Close()
	}
	if err == nil && c.udp {
		_, err = firstResponse(ctx, conn, c)
	}
	if err == nil {
		return fmt.Errorf("%s client %v is served, but must be refused", conn.LocalAddr().Network(), conn.LocalAddr())
	}
	refusals := []error{context.Canceled, context.DeadlineExceeded, os.ErrDeadlineExceeded, syscall.ECONNREFUSED, syscall.EHOSTUNREACH, syscall.EACCES}
	if slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) }) {
		return nil
	}
	return err // the client is broken, and so proves nothing
}

// together calls f for all clients at the same time.
func together(clients []client, f func(client) error) error {
	errs := make([]error, len(clients))
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() { errs[i] = f(c) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// check verifies the outcome of all clients, from their first connection on. The served clients
// connect twice, which shows what the first round has done to them. The refused clients try during
// both rounds, so a slow machine gives them more time too.
func (r *rig) check(clients ...client) {
	r.t.Helper()
	var welcome, unwelcome []client
	for _, c := range clients {
		if r.expected(c) == refused {
			unwelcome = append(unwelcome, c)
		} else {
			welcome = append(welcome, c)
		}
	}
	ctx, giveUp := context.WithCancel(r.t.Context())
	knocked := make(chan error)
	go func() { knocked <- together(unwelcome, func(c client) error { return r.knock(ctx, c) }) }()

	visit := func(c client) error { return r.visit(c, 3*pause) }
	err := together(welcome, visit)
	if len(unwelcome) > 0 {
		time.Sleep(afterRetransmission)
	}
	if err == nil {
		err = together(welcome, visit)
	}
	giveUp()
	r.must(errors.Join(err, <-knocked))
}

// waitForCarrier makes new connections until one has the wanted carrier. All must be served.
func (r *rig) waitForCarrier(c client) {
	r.t.Helper()
	r.retry(func() error {
		err := r.visit(c, 0)
		if !errors.Is(err, errOtherCarrier) {
			r.must(err)
		}
		return err
	})
}

// repeat calls f in the background, and once more when stop is called. stop fails the test if f has failed.
func (r *rig) repeat(what string, f func() error) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	result := make(chan error, 1)
	go func() {
		var err error
		for last := false; err == nil && !last; {
			last = ctx.Err() != nil
			err = f()
		}
		result <- err
	}()
	return func() {
		r.t.Helper()
		cancel()
		if err := <-result; err != nil {
			r.t.Fatalf("%s: %v", what, err)
		}
	}
}

// stayConnected opens a connection, which must answer requests until stop is called.
func (r *rig) stayConnected(c client) (stop func()) {
	r.t.Helper()
	conn, err := r.open(c)
	r.must(err)
	r.t.Cleanup(func() { conn.Close() })
	return r.repeat("an open connection", func() error { return keepUsing(conn, pause) })
}

// keepConnecting makes one connection after the other, which must be served until stop is called.
func (r *rig) keepConnecting(c client) (stop func()) {
	return r.repeat("a new connection", func() error { return r.visit(c, pause) })
}
