package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/wrap"
)

// A udpSocket has a fixed port.
type udpSocket struct {
	net.PacketConn
	addr netip.AddrPort
}

func udpOn(h *Host, port uint16) udpSocket {
	return udpSocket{must1(h.Net().ListenPacket("udp4", fmt.Sprint(":", port))), netip.AddrPortFrom(h.Addr(), port)}
}

// pass sends a datagram to an address. It returns the sender that the socket at sees, or zero if the
// datagram does not arrive there within a second.
func (s udpSocket) pass(to netip.AddrPort, at udpSocket) netip.AddrPort {
	must1(s.WriteTo([]byte("hello"), net.UDPAddrFromAddrPort(to)))
	at.SetReadDeadline(time.Now().Add(time.Second))
	_, from, err := at.ReadFrom(make([]byte, 10))
	if err != nil {
		return netip.AddrPort{}
	}
	return from.(*net.UDPAddr).AddrPort()
}

// The tests of RFC 5780 distinguish the four kinds, also behind a second NAT that hides nothing.
func TestNATKinds(t *testing.T) {
	type behavior struct{ oneMapping, otherPort, otherHost bool }
	for kind, want := range map[NATKind]behavior{
		FullCone:           {true, true, true},
		RestrictedCone:     {true, true, false},
		PortRestrictedCone: {true, false, false},
		Symmetric:          {false, false, false},
	} {
		for _, row := range [][]NATKind{{kind}, {kind, FullCone}, {FullCone, kind}} {
			Run(t, 1, func(w *World) {
				a, b := w.Host("a"), w.Host("b")
				outer := w.NAT("outer", NATConfig{Kind: row[0]})
				inner := outer
				if len(row) > 1 {
					inner = w.NAT("inner", NATConfig{Kind: row[1], Outside: Port{Net: outer.Inside()}})
				}
				in, a1, a2, b1 := udpOn(inner.Host("in"), 7), udpOn(a, 1), udpOn(a, 2), udpOn(b, 1)
				mapped := in.pass(a1.addr, a1)
				if mapped.Addr() != outer.Addr() || a1.pass(mapped, in) != a1.addr {
					w.T.Fatalf("%v: no answer to %v", row, mapped)
				}
				var got behavior
				got.otherPort, got.otherHost = a2.pass(mapped, in).IsValid(), b1.pass(mapped, in).IsValid()
				got.oneMapping = in.pass(a2.addr, a2) == mapped
				if got != want || (in.pass(b1.addr, b1) == mapped) != want.oneMapping {
					w.T.Errorf("%v: %+v, want %+v", row, got, want)
				}
			})
		}
	}
}

// Only packets from inside keep a mapping and the way back from a peer.
func TestNATTimeout(t *testing.T) {
	Run(t, 1, func(w *World) {
		n, server := w.NAT("nat", NATConfig{UDPTimeout: 30 * time.Second}), w.Host("server")
		in, one, two := udpOn(n.Host("in"), 7), udpOn(server, 1), udpOn(server, 2)
		mapped := in.pass(one.addr, one)
		expect := func(when string, from udpSocket, want bool) {
			if from.pass(mapped, in).IsValid() != want {
				w.T.Errorf("%s: arrives is %v", when, !want)
			}
		}
		time.Sleep(29 * time.Second)
		expect("before the timeout", one, true)
		if got := in.pass(two.addr, two); got != mapped {
			w.T.Errorf("%v became %v", mapped, got)
		}
		time.Sleep(2 * time.Second)
		expect("after the timeout of this peer", one, false)
		expect("before the timeout of the other", two, true)
		time.Sleep(30 * time.Second)
		expect("after both", two, false)
		old := mapped
		if mapped = in.pass(one.addr, one); mapped == old {
			w.T.Errorf("the new mapping is %v again", old)
		}
		expect("by the new mapping", one, true)
		n.Restart()
		expect("after a restart", one, false)
		if lost := w.Stats().Lost; lost["nat: filtered"] != 1 || lost["nat: no mapping"] != 2 {
			w.T.Errorf("lost: %v", lost)
		}
	})
}

func TestNATHairpin(t *testing.T) {
	for _, hairpin := range []bool{false, true} {
		Run(t, 1, func(w *World) {
			n := w.NAT("nat", NATConfig{Hairpin: hairpin})
			a, b, server := udpOn(n.Host("a"), 7), udpOn(n.Host("b"), 7), udpOn(w.Host("server"), 7)
			ofA, ofB := a.pass(server.addr, server), b.pass(server.addr, server)
			if got := a.pass(ofB, b); got.IsValid() {
				w.T.Errorf("the filter has let in %v", got)
			}
			if got := b.pass(ofA, a); got.IsValid() != hairpin || hairpin && got != ofB {
				w.T.Errorf("hairpin %v: from %v, want %v", hairpin, got, ofB)
			}
			if got := a.pass(b.addr, b); got != a.addr {
				w.T.Errorf("within the private network: from %v", got)
			}
		})
	}
}

// A connection outlives the timeout of UDP, and is reset after that of TCP.
func TestNATTCP(t *testing.T) {
	Run(t, 1, func(w *World) {
		server := w.Host("server")
		echoAll([]*Host{server})
		c := must1(w.NAT("nat", NATConfig{TCPTimeout: 10 * time.Second, UDPTimeout: time.Second}).Host("in").Net().Dial("tcp", "server:7"))
		for idle, want := range []error{nil, nil, syscall.ECONNRESET} {
			time.Sleep(time.Duration(idle) * 6 * time.Second)
			data := pattern(20_000)
			must1(c.Write(data))
			if _, err := io.ReadFull(c, data); !errors.Is(err, want) {
				w.T.Errorf("after %d s: %v, want %v", 6*idle, err, want)
			}
		}
	})
}

// The port of a connection is free some minutes after its end, but not after the end of one direction.
func TestNATTCPEnd(t *testing.T) {
	Run(t, 1, func(w *World) {
		n, server := w.NAT("nat", NATConfig{}), w.Host("server")
		ln := must1(server.Net().Listen("tcp", ":7"))
		c := must1(n.Host("in").Net().Dial("tcp", "server:7"))
		far := must1(ln.Accept())
		for _, end := range []net.Conn{c, far} {
			must(end.(interface{ CloseWrite() error }).CloseWrite())
			time.Sleep(5 * time.Minute) // a minute more than RFC 5382 keeps a closed session
			// The reason for which the NAT drops a SYN from another port shows whether the mapping exists.
			want := map[net.Conn]string{c: "nat: filtered", far: "nat: no mapping"}[end]
			before := w.Stats().Lost[want]
			ctx, cancel := context.WithTimeout(w.T.Context(), 100*time.Millisecond)
			server.Net().DialContext(ctx, "tcp", far.RemoteAddr().String())
			cancel()
			if lost := w.Stats().Lost; lost[want] != before+1 {
				w.T.Errorf("after the FIN of %v: lost %v, want one more by %q", end.LocalAddr(), lost, want)
			}
		}
	})
}

// Echoes, errors and fragments pass two NATs and the router, and private addresses cannot be reached.
func TestNATProtocols(t *testing.T) {
	Run(t, 1, func(w *World) {
		server := w.Hosts("server", 1, HostConfig{})[0]
		outer := w.NAT("outer", NATConfig{Outside: Port{Addrs: []netip.Prefix{netip.MustParsePrefix("203.0.113.1/24")}}})
		in := w.NAT("inner", NATConfig{Kind: Symmetric, Outside: Port{Net: outer.Inside()}}).Host("in")
		echo(w, server)
		if probe(w, in, "server1:7").ask(5000) == 0 {
			w.T.Error("fragments do not pass")
		}
		answer := func(c net.Conn, p ...byte) ([]byte, error) {
			must1(c.Write(p))
			c.SetReadDeadline(time.Now().Add(time.Second))
			n, err := c.Read(p)
			return p[:n], err
		}
		const icmpEchoReply, icmpEcho = 0, 8
		if p, err := answer(must1(in.Net().Dial("icmp4", "server1")), icmpEcho, 0, 0, 0, 0, 0, 0, 1); err != nil || p[0] != icmpEchoReply {
			w.T.Errorf("ping: %v, %v", p, err)
		}
		if _, err := answer(must1(in.Net().Dial("udp", "server1:9")), 1); !errors.Is(err, syscall.ECONNREFUSED) {
			w.T.Errorf("a closed port outside: %v", err)
		}
		near, far := udpOn(in, 8), udpOn(server, 8)
		if got := far.pass(near.addr, near); got.IsValid() {
			w.T.Errorf("%v reaches a private address", got)
		}
		mapped := near.pass(far.addr, far)
		near.Close()
		far.WriteTo([]byte{1}, net.UDPAddrFromAddrPort(mapped))
		var quoted netip.AddrPort
		remove := server.Cable(0).Add(onUnreachable(func(to netip.AddrPort) { quoted = to }))
		time.Sleep(time.Second)
		remove()
		if quoted != mapped || mapped.Addr().String() != "203.0.113.1" {
			w.T.Errorf("a closed port inside: the error is about %v, want %v", quoted, mapped)
		}
	})
}

// onUnreachable returns a rule that calls f for ICMP messages "destination unreachable" with correct
// checksums. f gets the destination of the quoted packet.
func onUnreachable(f func(netip.AddrPort)) wrap.Rule {
	const icmp, unreachable, ipHeaderLen, icmpHeaderLen = 1, 3, 20, 8
	return func(data []byte, _ wrap.Dir, _ time.Time, _ *rand.Rand) (v wrap.Verdict) {
		if h, err := offload.Parse(data); err == nil && h.Version == 4 && h.Proto == icmp && data[h.L4] == unreachable {
			quoted := data[h.L4+icmpHeaderLen : h.Total]
			if sumsUp(data[h.L3:h.L4]) && sumsUp(data[h.L4:h.Total]) && sumsUp(quoted[:ipHeaderLen]) {
				f(netip.AddrPortFrom(netip.AddrFrom4([4]byte(quoted[16:])), binary.BigEndian.Uint16(quoted[ipHeaderLen+2:])))
			}
		}
		return v
	}
}

// A partition applies to the hosts at both ends.
func TestNATPartition(t *testing.T) {
	Run(t, 1, func(w *World) {
		n, server := w.NAT("nat", NATConfig{}), w.Host("server")
		a, b := n.Host("a"), n.Host("b")
		echo(w, server)
		for _, cut := range [][2]*Host{{a, server}, {server, a}} {
			heal := w.Block(cut[0], cut[1])
			if probe(w, a, "server:7").ask(1) != 0 || probe(w, b, "server:7").ask(1) == 0 {
				w.T.Errorf("a block from %s to %s is not between these only", cut[0].name, cut[1].name)
			}
			heal()
		}
	})
}

// A stepped world with a bad link outside of a NAT repeats by its seed and by its decisions. The capture
// has the NAT's interface.
func TestNATRepeats(t *testing.T) {
	transfer := func(w *World) (identity, list string, capture []byte) {
		defer w.Close()
		in := w.NAT("nat", NATConfig{Kind: Symmetric, Outside: Port{Link: badLink}}).Host("in")
		qd, _ := connected(t, in, w.Host("server"))
		must1(in.LibOS().Push(qd, api.SGAOf(pattern(100_000))))
		w.RunFor(time.Minute)
		var decisions strings.Builder
		must(w.WriteDecisions(&decisions))
		return w.Identity(), decisions.String(), w.trace.bytes()
	}
	first, list, capture := transfer(New(3))
	if !strings.Contains(list, "nat/outside up") || !strings.Contains(list, "nat/outside down") || !bytes.Contains(capture, []byte("for nat/outside")) {
		t.Errorf("the NAT is missing in the capture, or in:\n%s", list)
	}
	replay := New(3)
	must(replay.Replay(strings.NewReader(list)))
	for _, w := range []*World{New(3), replay} {
		if again, _, _ := transfer(w); again != first {
			t.Errorf("the identity %s became %s", first, again)
		}
	}
}

func TestNATRefuses(t *testing.T) {
	w := New(1)
	defer w.Close()
	w.NAT("nat", NATConfig{})
	for want, f := range map[string]func(){
		`there is a NAT "nat" already`: func() { w.Host("NAT") },
		"a NAT without a name":         func() { w.NAT("", NATConfig{}) },
		"NATKind(9): must be FullCone": func() { w.NAT("a", NATConfig{Kind: 9}) },
		"must not be negative":         func() { w.NAT("a", NATConfig{TCPTimeout: -1}) },
		"must be a single IPv4 address": func() {
			w.NAT("a", NATConfig{Outside: Port{Addrs: []netip.Prefix{netip.MustParsePrefix("fd00::1/64")}}})
		},
		"only one name server": func() { w.DNS("dns") },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("%s, want %s", got, want)
				}
			}()
			f()
		}()
	}
}

// sumsUp reports whether the checksum in b is correct.
func sumsUp(b []byte) bool {
	sum := 0
	for i, c := range b {
		sum += int(c) << (8 * (1 - i%2))
	}
	return sum%0xffff == 0
}
