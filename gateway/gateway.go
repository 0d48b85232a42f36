package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/core"
	"github.com/ringtail-net/ringtail/stack"
)

// The name and the address by which guests reach 127.0.0.1 of the machine, if [Gateway].Loopback is set.
const (
	LoopbackName = "host.ringtail.internal"
	LoopbackAddr = "192.0.0.127"
)

// A Gateway is the router and the name server of guests. The zero value lets them reach all public addresses, by the
// machine's sockets and its resolver. Do not change the fields during Serve. Many goroutines call the functions at once.
type Gateway struct {
	// Dial returns the connection that carries a flow, or an error to refuse the flow. It gets only flows whose
	// destination is not denied. The guest's connect waits meanwhile. Nil: a [net.Dialer] dials f.Target.
	//
	// The connection may lead anywhere, such as to a fake server that listens on the host. [Join] lists what it needs.
	Dial func(ctx context.Context, f *Flow) (net.Conn, error)

	// AllowUDP, if set, decides on UDP flows in place of Dial. It returns an error to refuse a flow, may change f.Target, and
	// must not block. The gateway's own sockets carry the allowed flows, as they do if both functions are nil.
	//
	// On Linux all flows of one socket of a guest then share one port of the machine. When a new peer sends to that port,
	// the gateway checks it as a destination, also by AllowUDP, and begins a flow with it. The datagrams of a peer that is
	// denied are dropped, without a call of Done.
	AllowUDP func(f *Flow) error

	// Done, if set, is called once for each flow when it has ended, also if it was denied or refused. err is nil after
	// an orderly end, and after a UDP conversation has expired.
	Done func(f *Flow, err error)

	// Lookup returns the addresses of both families for a name that a guest asks for. The name is in lower case and has
	// no final dot. The guest gets NXDOMAIN for [ErrDenied] and for a [net.DNSError] with IsNotFound, and SERVFAIL for
	// other errors. Queries for other records than addresses get empty answers, without a call.
	//
	// Nil: Resolve answers the queries.
	Lookup func(ctx context.Context, guest netip.Addr, name string) ([]netip.Addr, error)

	// Resolve is Lookup for queries of all types. Set at most one of them. Resolve returns the results of [Query.Forward]
	// to give the guest the machine's answer, or else addresses or an error as Lookup does. No name server learns of a
	// query that it does not forward.
	//
	// Nil: every query is forwarded, and the machine's search list completes every name.
	Resolve func(ctx context.Context, q *Query) ([]netip.Addr, error)

	// Ready, if set, is called by Serve when all services have started. Start guests then: an earlier query would be refused.
	Ready func()

	// Allow has exceptions to the denied destinations, which the package comment lists. The longest prefix that
	// contains a destination decides, and an allowed one wins a tie. So 192.168.1.0/24 opens that network, but not the
	// machine's address in it, and 0.0.0.0/0 opens nothing.
	Allow []netip.Prefix

	// AllowPorts has further exceptions. Each opens one port of an address, for TCP and UDP.
	AllowPorts []netip.AddrPort

	// Loopback lets guests reach all ports of the machine's 127.0.0.1, as [LoopbackName] or [LoopbackAddr].
	Loopback bool

	// DHCP leases the other addresses of the host's first IPv4 prefix to guests. RA advertises the host's IPv6 prefixes
	// of 64 bits, from which guests take addresses (SLAAC). Both announce the host as router and name server, and its
	// MTU. They need a device with Ethernet frames. Leave them off on a link that has another router.
	DHCP, RA bool

	// Timeout limits a call of Dial, Lookup or Resolve. Zero: 15 seconds.
	Timeout time.Duration

	// Idle is the time without a datagram after which a UDP conversation ends, at most twice as long. Zero: three
	// minutes, or one minute if Dial gets the UDP flows.
	Idle time.Duration
}

// mappedIdle is the default of Gateway.Idle for the gateway's own sockets. RFC 4787 (REQ-5) requires two minutes.
const mappedIdle = 3 * time.Minute

// A server is one call of Serve.
type server struct {
	Gateway // with the defaults filled in
	host    *core.Host
	rules   rules
	queries queries

	mappings   mappings
	hidesHTTPS bool // the program's Dial may read server names, so guests get no keys to encrypt them
}

func newServer(g *Gateway, host *core.Host) *server {
	s := &server{Gateway: *g, host: host, rules: rules{allowed: g.Allow, interfaceAddrs: net.InterfaceAddrs}, hidesHTTPS: g.Dial != nil}
	s.queries.ofGuest = map[netip.Addr]int{}
	if s.Dial == nil {
		s.Dial = func(ctx context.Context, f *Flow) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, f.Network, f.Target.String())
		}
		if s.AllowUDP == nil {
			s.AllowUDP = func(*Flow) error { return nil }
		}
	}
	if s.AllowUDP != nil {
		s.Idle = cmp.Or(s.Idle, mappedIdle)
	}
	s.Timeout, s.Idle = cmp.Or(s.Timeout, defaultTimeout), cmp.Or(s.Idle, defaultIdle)
	return s
}

// A service is an open socket of a server, with the function that serveUntilError calls for it.
type service struct {
	socket io.Closer
	next   func(context.Context, *sync.WaitGroup) error
}

// Serve serves the guests of a host until ctx ends, and then returns nil. It returns an error if a service cannot
// start, or if the host is closed or fails. Before it returns it resets the flows that are left, and waits for their
// calls of Done. The host stays open. A Gateway can serve several hosts at once.
//
// Serve takes port 53 of the host, and port 67 for DHCP. The host's other ports stay the program's.
func (g *Gateway) Serve(ctx context.Context, host *core.Host) error {
	if g.Lookup != nil && g.Resolve != nil {
		return errors.New("gateway: both Lookup and Resolve are set; Resolve can do the work of both")
	}
	s := newServer(g, host)
	opens := []func() (service, error){s.intercept("tcp"), s.intercept("udp"), s.dnsByUDP, s.dnsByTCP}
	if s.DHCP {
		opens = append(opens, s.dhcp)
	}
	var running sync.WaitGroup
	serving, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for _, open := range opens {
		sv, err := open()
		if err != nil {
			fail(err)
			break
		}
		running.Go(func() { fail(serveUntilError(serving, sv.socket, sv.next)) })
	}
	if s.RA && serving.Err() == nil {
		if stop, err := host.Transport().(*stack.Host).Advertise(); err != nil { // no other transport intercepts
			fail(err)
		} else {
			defer stop()
		}
	}
	if s.Ready != nil && serving.Err() == nil {
		s.Ready()
	}
	running.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("gateway: %w", context.Cause(serving))
}
