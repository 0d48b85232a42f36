package wireguard

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// This file makes up the calls of TestDropInAtRandom.

func parseAll(text string) (ips []netip.Addr) {
	for f := range strings.FieldsSeq(text) {
		ip, _ := netip.ParseAddr(f) // "-" is the zero Addr
		ips = append(ips, ip)
	}
	return ips
}

// The pools from which arguments are drawn. A repeated value is more likely.
var (
	ownAddrs = parseAll("10.9.0.3 10.9.0.0 10.9.0.255 fd00:9::3 2001:db8::2 fe80::abcd:2 fe80::2%wg0 169.254.1.2 " +
		"240.0.0.2 0.1.2.2 0.0.0.0 :: 127.0.0.1 127.0.0.2 ::1 224.0.0.251 255.255.255.255 ::ffff:10.9.0.2")
	peerAddrs  = parseAll("10.9.0.1 fd00:9::1 2001:db8::1 fe80::1 169.254.1.1 240.0.0.1 0.1.2.1 10.9.1.255")
	oddServers = parseAll("fd00:9::1 fe80::1 fe80::1%wg0 169.254.1.1 ::ffff:10.9.0.1 0.0.0.0 :: -")
	oddRemotes = parseAll("fe80::1%wg0 fe80::1%1 fd00:9::1%wg0 ::ffff:10.9.0.1 0.0.0.0 :: - 224.0.0.251 ff02::1 255.255.255.255 10.9.0.99")
	mtus       = []int{1420, 1420, 1420, 1420, 1420, 1420, 1280, 1281, 1279, 576, 9000, 65535, 65536, 0}
	names      = strings.Fields("peer.example PEER.Example four.example alias.example truncated.example " +
		"single _under.example 1-2 a.onion localhost a.localhost many.odd twice.odd stranger.odd mapped.odd zero.odd norecursion.odd " +
		"noedns.odd nx6.odd fail6.odd refused4.odd lower.ODD junk.odd " + strings.Repeat("a.", 125) + "odd")
	sizes = []int{1, 1, 100, 100, 0, 1392, 1393, 5000, 65507}
)

// oneOf picks a pool, and then a value from it.
func oneOf[T any](r *rand.Rand, pools ...[]T) T {
	pool := pools[r.IntN(len(pools))]
	return pool[r.IntN(len(pool))]
}

// someOf returns most of the usual values, and sometimes odd ones, in any order.
func someOf(r *rand.Rand, odd []netip.Addr, usual ...netip.Addr) []netip.Addr {
	some := slices.DeleteFunc(usual, func(netip.Addr) bool { return r.IntN(6) == 0 })
	for r.IntN(3) == 0 {
		some = append(some, oneOf(r, odd))
	}
	r.Shuffle(len(some), reflect.Swapper(some))
	return some
}

// A step is a call or a few. Its result is what a program would see.
type step struct {
	name  string
	isUse bool // it needs an answer from the peer
	run   func(*trial) (any, error)
}

// randomSteps returns a step that opens a socket, and some that use it.
func randomSteps(r *rand.Rand, addrs []netip.Addr) []step {
	own := append([]netip.Addr{own4}, addrs...)
	local := at(oneOf(r, own, own, parseAll("- 0.0.0.0 ::"), ownAddrs), oneOf(r, []uint16{0, 80, 81}))
	remote := func() netip.AddrPort {
		return at(oneOf(r, peerAddrs[:2], peerAddrs, oddRemotes), oneOf(r, []uint16{echoPort}, []uint16{echoPort, echoPort, echoPort, closedPort, 0}))
	}
	to, host, family := remote(), oneOf(r, names), oneOf(r, []string{"", "", "4", "6"})
	if r.IntN(2) == 0 {
		host = to.Addr().String()
	}
	address := net.JoinHostPort(host, oneOf(r, []string{"7", "7", "007", "+7"}))
	// The original takes even :: for a reason to ask for IPv6 addresses.
	isIgnored := func(a netip.Addr) bool { return a.Is4In6() || !a.IsGlobalUnicast() && !a.IsLinkLocalUnicast() }
	isComparable := slices.Contains(names, host) && !slices.ContainsFunc(addrs, isIgnored)
	open := func(method string, args ...any) step {
		return step{name: fmt.Sprint(method, args), isUse: method == "LookupContextHost" && isComparable, run: func(t *trial) (v any, err error) {
			in := args
			if strings.Contains(method, "Context") {
				in = append([]any{within(t.subject, t.patience)}, args...)
			}
			begin := time.Now()
			t.socket, err = t.call(method, in...)
			if time.Since(begin) >= t.patience { // a lookup may have only half of the addresses
				return nil, context.DeadlineExceeded
			} else if ips, ok := t.socket.([]string); ok {
				return slices.Compact(ips), err
			}
			return "ok", err
		}}
	}
	udp := func(a netip.AddrPort) *net.UDPAddr { // IPv4 may have 16 bytes
		u := net.UDPAddrFromAddrPort(a)
		if r.IntN(4) == 0 {
			u.IP = u.IP.To16()
		}
		return u
	}
	size := func() int { return oneOf(r, sizes) }
	ending := []step{method("Close"), method("SetDeadline", time.Time{}), method("SetReadDeadline", time.Time{})}
	stream := []step{addresses, echo(size(), nil), echo(size(), nil), method("CloseWrite"), method("CloseRead")}
	datagrams := []step{addresses, echo(size(), nil), echo(size(), udp(to)), echo(size(), udp(remote())), isReached(oneOf(r, own), oneOf(r, peerAddrs))}
	listener := []step{addresses, isReached(oneOf(r, own), netip.Addr{}), isReached(oneOf(r, own), netip.Addr{})}
	pings := []step{addresses, pinged(size(), netip.Addr{}), pinged(size(), to.Addr()), pinged(size(), remote().Addr())}
	choice := oneOf(r, [][]step{
		{open("LookupContextHost", host)},
		append([]step{open("DialContext", "tcp"+family, address)}, stream...),
		append([]step{open("DialContextTCPAddrPort", to)}, stream...),
		append([]step{open("DialContextTCP", (*net.TCPAddr)(udp(to)))}, stream...),
		append([]step{open("ListenTCPAddrPort", local)}, listener...),
		append([]step{open("ListenTCP", (*net.TCPAddr)(udp(local)))}, listener...),
		append([]step{open("DialContext", "udp"+family, address)}, datagrams...),
		append([]step{open("DialUDPAddrPort", local, to)}, datagrams...),
		append([]step{open("DialUDP", udp(local), udp(to))}, datagrams...),
		append([]step{open("ListenUDPAddrPort", local)}, datagrams...),
		append([]step{open("ListenUDP", udp(local))}, datagrams...),
		append([]step{open("DialContext", "ping"+family, host)}, pings...),
		append([]step{open("DialPingAddr", local.Addr(), to.Addr())}, pings...),
		append([]step{open("ListenPingAddr", local.Addr())}, pings...),
	})
	steps := choice[:1:1]
	for len(choice) > 1 && len(steps) < 6 {
		next := oneOf(r, choice[1:])
		if next.isUse && hasStep(steps, "CloseRead") {
			continue // its result would depend on when the echo arrives
		}
		if steps = append(steps, next); r.IntN(12) == 0 {
			steps = append(steps, oneOf(r, ending), oneOf(r, ending))
		}
	}
	return steps
}

func hasStep(steps []step, name string) bool {
	return slices.ContainsFunc(steps, func(s step) bool { return s.name == name })
}

// method calls a method of the socket that returns an error at most.
func method(name string, args ...any) step {
	return step{name: name, run: func(t *trial) (any, error) {
		var err error
		for _, r := range invoke(reflect.ValueOf(t.socket).MethodByName(name), args...) {
			err, _ = r.(error)
		}
		return "ok", err
	}}
}

var addresses = step{name: "addresses", run: func(t *trial) (any, error) {
	if ln, ok := t.socket.(net.Listener); ok {
		return ln.Addr(), nil
	}
	return all(t.socket.(net.Conn).LocalAddr(), t.socket.(net.Conn).RemoteAddr()), nil
}}

// echo sends to an address or else by Write, and reads the echo.
func echo(size int, to *net.UDPAddr) step {
	return step{name: fmt.Sprintf("echo(%d, %v)", size, to), isUse: size > 0, run: func(t *trial) (_ any, err error) {
		c, got, n, from := t.socket.(net.Conn), make([]byte, size+1), 0, net.Addr(nil)
		if to == nil {
			_, err = c.Write(block[:size])
		} else {
			_, err = c.(net.PacketConn).WriteTo(block[:size], to)
		}
		if p, isUDP := c.(net.PacketConn); err == nil && isUDP {
			n, from, err = p.ReadFrom(got)
		} else if err == nil {
			n, err = io.ReadFull(c, got[:size])
		}
		if err == nil && !bytes.Equal(got[:n], block[:size]) {
			err = fmt.Errorf("%d wrong bytes", n)
		}
		return from, err
	}}
}

// pinged is like echo for a ping socket. The original misses a reply that precedes the read.
func pinged(size int, to netip.Addr) step {
	return step{name: fmt.Sprintf("ping(%d, %v)", size, to), isUse: true, run: func(t *trial) (any, error) {
		c, request, reply := t.socket.(net.Conn), append([]byte{8, 0, 0, 0, 0, 0, 0, 1}, block[:size]...), make([]byte, size+9)
		if c.LocalAddr().Network() == "ping6" {
			request[0] = 128
		}
		sent := make(chan error, 1)
		time.AfterFunc(2*time.Millisecond, func() {
			if to.IsValid() {
				sent <- errorOf(c.(net.PacketConn).WriteTo(request, t.pingAddr(to)))
			} else {
				sent <- errorOf(c.Write(request))
			}
		})
		n, from, err := c.(net.PacketConn).ReadFrom(reply)
		if err := <-sent; err != nil {
			return nil, err
		}
		if err == nil && !bytes.Equal(reply[6:n], request[6:]) {
			err = fmt.Errorf("%d wrong bytes", n)
		}
		if err == nil && !slices.Contains(peerAddrs, netip.MustParseAddr(from.String())) {
			err = fmt.Errorf("%v is no address of the peer", from)
		}
		return all(from, reply[0]), err
	}}
}

// isReached lets the peer dial the port of a listener, or send to that of a UDP socket.
func isReached(own, from netip.Addr) step {
	return step{name: fmt.Sprintf("reached(%v from %v)", own, from), isUse: true, run: func(t *trial) (any, error) {
		own := own.Unmap().WithZone("")
		if c, ok := t.socket.(net.PacketConn); ok {
			far, err := t.peer.DialUDPAddrPort(at(from, 0), at(own, uint16(c.LocalAddr().(*net.UDPAddr).Port)))
			if err != nil {
				return nil, err
			}
			defer far.Close()
			far.Write(block[:1])
			_, sender, err := c.ReadFrom(make([]byte, 1))
			if err != nil {
				return nil, err
			}
			far.SetDeadline(time.Now().Add(t.patience))
			c.WriteTo(block[:1], sender)
			return sender, read(far)
		}
		ln := t.socket.(net.Listener)
		ctx, cancel := context.WithTimeout(context.Background(), t.patience)
		defer cancel()
		far, err := t.peer.DialContextTCPAddrPort(ctx, at(own, uint16(ln.Addr().(*net.TCPAddr).Port)))
		if err != nil {
			return nil, err
		}
		defer far.Close()
		defer time.AfterFunc(testenv.Patience, func() { ln.Close() }).Stop()
		c, err := ln.Accept()
		if err != nil {
			return nil, err
		}
		return all(c.LocalAddr(), c.RemoteAddr()), c.Close()
	}}
}
