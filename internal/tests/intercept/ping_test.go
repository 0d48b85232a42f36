package intercept

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// host returns the address of far(n) as pings have it.
func (f family) host(n int) netip.AddrPort { return netip.AddrPortFrom(f.far(n).Addr(), 0) }

// expectEcho reads an echo message, and compares all but its checksum and its identifier, which it returns.
func expectEcho(t *testing.T, c *api.PacketConn, want []byte, address netip.Addr) (ident uint16) {
	t.Helper()
	got, a, err := read(c)
	if err != nil || a.Addr() != address || len(got) != len(want) || got[0] != want[0] || !bytes.Equal(got[6:], want[6:]) {
		t.Fatalf("read %d bytes %.12x with %v, %v; want %d bytes %.12x with %v", len(got), got, a, err, len(want), want, address)
	}
	return binary.BigEndian.Uint16(got[4:])
}

func TestPingBySource(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept(r.icmp, bySource), r.socket(r.icmp)
		var p *api.PendingConn
		var session *api.PacketConn
		for n := range 20 {
			size := []int{4000, 0, 56, 1400, 65000}[n%5] // the first and the last need fragments
			must(c.WriteToUDPAddrPort(echo(r.request, byte(n), size), r.host(n)))
			if n == 0 {
				p = must(in.Next())
				session = must(p.Accept()).(*api.PacketConn)
			}
			ident := expectEcho(r.T, session, echo(r.request, byte(n), size), r.host(n).Addr())
			if p.Source() != netip.AddrPortFrom(r.client, ident) || p.Destination() != r.host(0) {
				r.Fatalf("the request is from %v to %v, and the identifier is %d", p.Source(), p.Destination(), ident)
			}
			must(session.WriteToUDPAddrPort(echo(r.reply, byte(n), size), r.host(n)))
			expectEcho(r.T, c, echo(r.reply, byte(n), size), r.host(n).Addr())
		}
		expectNoRequest(r.T, in)
		for _, bad := range [][]byte{nil, {r.reply}, echo(r.request, 0, 0), {r.reply, 1, 7: 0}, {3, 7: 0}} {
			_, err := session.WriteToUDPAddrPort(bad, r.host(0))
			expectError(r.T, "a write of another message", err, syscall.EINVAL)
		}
	})
}

// Without BySource, each destination is a request, whose socket is connected.
func TestPingByDestination(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept(r.icmp, api.InterceptConfig{}), r.socket(r.icmp)
		var sessions []*api.PacketConn
		for round := range 2 {
			for n := range 3 {
				must(c.WriteToUDPAddrPort(echo(r.request, byte(n), 56), r.host(n)))
				if round == 0 {
					sessions = append(sessions, accept(in))
				}
				expectEcho(r.T, sessions[n], echo(r.request, byte(n), 56), r.client)
				must(sessions[n].Write(echo(r.reply, byte(n), 56)))
				expectEcho(r.T, c, echo(r.reply, byte(n), 56), r.host(n).Addr())
			}
		}
		sessions[0].Close()
		must(c.WriteToUDPAddrPort(echo(r.request, 9, 0), r.host(0)))
		expectEcho(r.T, accept(in), echo(r.request, 9, 0), r.client)
	})
}

func TestPingRefusal(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept(r.icmp, bySource), r.socket(r.icmp)
		must(0, c.SetOption(api.EchoErrors(true)))
		prohibited := map[bool]error{true: syscall.EHOSTUNREACH, false: syscall.EACCES}[r.client.Is4()]
		must(c.WriteToUDPAddrPort(echo(r.request, 1, 56), r.host(0)))
		must(in.Next()).Refuse()
		_, _, err := read(c)
		expectError(r.T, "Refuse", err, prohibited)

		must(c.WriteToUDPAddrPort(echo(r.request, 2, 56), r.host(0)))
		session := accept(in)
		must(0, session.SetOption(api.Linger(0)))
		session.Close()
		_, _, err = read(c)
		expectError(r.T, "a linger of 0", err, prohibited)
	})
}

// The pings that arrive before the program has decided get its refusal too.
func TestRefusalAnswersEachPing(t *testing.T) {
	eachRig(t, func(r rig) {
		const pings = 3
		in, c := r.intercept(r.icmp, api.InterceptConfig{}), r.socket(r.icmp)
		for n := range pings {
			must(c.WriteToUDPAddrPort(echo(r.request, byte(n), 56), r.host(0)))
		}
		request := must(in.Next())
		sent := func() uint64 {
			time.Sleep(time.Second) // virtual, and longer than a host may defer a write
			return r.proxyHost.Stats().Interfaces[0].TxPackets
		}
		before := sent()
		request.Refuse()
		if n := sent() - before; n < pings {
			r.Errorf("%d pings get %d answers", pings, n)
		}
	})
}

// A host that intercepts no pings doesn't answer in the name of others, and still answers for itself.
func TestPingWithoutInterceptor(t *testing.T) {
	eachRig(t, func(r rig) {
		r.intercept("udp", bySource)
		c := r.socket(r.icmp)
		for _, size := range []int{56, 4000} {
			must(c.WriteToUDPAddrPort(echo(r.request, 1, size), r.host(0)))
		}
		if got, from, err := read(c); err == nil {
			r.Errorf("%v answers with %.12x", from, got)
		}
		stats := r.proxyHost.Stats().Interfaces[0]
		if n := stats.Drops["rx-not-intercepted"]; n != 2 {
			r.Errorf("%d pings are counted as dropped", n)
		}
		r.intercept(r.icmp, bySource)
		for _, own := range stats.Addrs {
			if own.Addr().Is4() == r.client.Is4() {
				must(c.WriteToUDPAddrPort(echo(r.request, 2, 4000), netip.AddrPortFrom(own.Addr(), 0)))
				expectEcho(r.T, c, echo(r.reply, 2, 4000), own.Addr())
			}
		}
	})
}
