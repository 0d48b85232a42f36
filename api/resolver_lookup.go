package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api/internal/dns"
	"github.com/ringtail-net/ringtail/internal/direct"
)

func init() {
	direct.LookupIP = func(ctx context.Context, n any, network, name string) ([]netip.Addr, error) {
		nw, _ := ParseNetwork(network)
		return n.(*Net).lookup(ctx, earlier(ctx, time.Time{}), nw, name, dialing)
	}
}

// lookup returns the addresses of a host, in the order in which to try them. For an empty host it
// returns the invalid address. Its errors are of type [*net.DNSError].
func (n *Net) lookup(ctx context.Context, until time.Time, nw Network, host string, why purpose) ([]netip.Addr, error) {
	if host == "" {
		return []netip.Addr{{}}, nil
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	k := n.names.Load()
	addrs := slices.Clone(k.local(host))
	if len(addrs) == 0 {
		var err *net.DNSError
		if addrs, err = n.lookupRemote(ctx, k, until, nw, host); err != nil {
			return nil, err
		}
	}
	n.order(ctx, addrs, why)
	return addrs, nil
}

// lookupRemote queries the servers for a host.
func (n *Net) lookupRemote(ctx context.Context, k *Names, until time.Time, nw Network, host string) ([]netip.Addr, *net.DNSError) {
	failure := lookupError(dns.ErrNoName, host, netip.AddrPort{})
	if !dns.IsName(host) || strings.HasSuffix(canonicalName(host), ".onion") {
		return nil, failure
	}
	if len(k.Servers) == 0 {
		failure.Err += noServers
		return nil, failure
	}
	for _, full := range k.complete(host) {
		addrs, err := n.lookupName(ctx, k, until, nw, full)
		if err == nil {
			return addrs, nil
		}
		if failure.IsNotFound || !err.IsNotFound { // the host may exist if one answer is missing
			failure = err
		}
	}
	failure.Name = host
	return nil, failure
}

const noServers = ": this host has no DNS servers: give it some (Config.Names, SetNames, --dns), or use a literal address"

// lookupName queries the servers for a complete name.
func (n *Net) lookupName(ctx context.Context, k *Names, until time.Time, nw Network, name string) (addrs []netip.Addr, failure *net.DNSError) {
	var questions []*question
	for _, t := range nw.questions() {
		query, err := dns.Query(name, t)
		if err != nil { // too long, with a domain of Search
			return nil, lookupError(dns.ErrNoName, name, netip.AddrPort{})
		}
		questions = append(questions, &question{query: query})
	}
	n.query(ctx, k, until, questions)
	for _, q := range questions {
		addrs = append(addrs, q.addrs...)
		if failure == nil || q.unanswered() {
			failure = q.failure(name)
		}
	}
	if len(addrs) > 0 {
		return distinct(addrs), nil
	}
	return nil, failure
}

// questions returns the DNS types to query for a socket of n.
func (n Network) questions() (types []dns.Type) {
	if n.accepts(netip.IPv4Unspecified()) {
		types = append(types, dns.A)
	}
	if n.accepts(netip.IPv6Unspecified()) {
		types = append(types, dns.AAAA)
	}
	return types
}

// order sorts the addresses of a name as they are to be tried. For a dial, those that the host has
// a route to come first, and among them IPv6: RFC 6724, without the rules that need the host's
// addresses. A listener takes IPv4 first, as in package net. A dial leaves loopback addresses in
// their order.
func (n *Net) order(ctx context.Context, addrs []netip.Addr, why purpose) {
	if len(addrs) < 2 {
		return
	}
	rank := make(map[netip.Addr]int, len(addrs))
	for _, a := range addrs {
		switch {
		case why == listening && a.Is6():
			rank[a] = 1
		case why == dialing && a.Is4() && !a.IsLoopback():
			rank[a] = 1
		}
		if why == dialing && !n.reaches(ctx, a) {
			rank[a] += 2
		}
	}
	slices.SortStableFunc(addrs, func(a, b netip.Addr) int { return rank[a] - rank[b] })
}

// reaches reports whether the host has a route to an address: whether a datagram socket can be
// connected to it, which sends nothing.
func (n *Net) reaches(ctx context.Context, ip netip.Addr) bool {
	addr := netip.AddrPortFrom(ip, dnsPort) // the port does not matter
	s, err := n.lib.newSocket(ctx, n.lib.transport, UDP, addr, nil)
	if err != nil {
		return false
	}
	c := s.call(KindConnect)
	c.op.Addr = addr
	c.run(ctx)
	err = c.op.Err
	c.free()
	_ = s.close()
	return err == nil
}

// lookupError returns err in the form of package net. server is the server that was queried last,
// if there was one.
func lookupError(err error, name string, server netip.AddrPort) *net.DNSError {
	e := &net.DNSError{Name: name}
	if server.IsValid() {
		e.Server = server.String()
	}
	var answer dns.ServerError
	switch {
	case errors.Is(err, dns.ErrNoName):
		e.IsNotFound = true
	case errors.As(err, &answer):
		e.IsTemporary = answer.Temporary()
	case errors.Is(err, context.Canceled):
		err, e.UnwrapErr = canceled{}, canceled{}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		err, e.UnwrapErr = timedOut{}, timedOut{}
		e.IsTimeout, e.IsTemporary = true, true
	case errors.Is(err, net.ErrClosed):
		e.UnwrapErr = net.ErrClosed
	case errors.Is(err, syscall.ENETUNREACH):
		err, e.IsTemporary = fmt.Errorf("%w: this host has no route to the DNS server", err), true
	default: // errors of the network
		e.IsTemporary = true
	}
	e.Err = err.Error()
	return e
}
