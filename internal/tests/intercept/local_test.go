package intercept

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
)

var servesDNS = api.InterceptConfig{BySource: true, LocalPorts: []uint16{53}}

func (f family) dns(n int) netip.AddrPort { return netip.AddrPortFrom(f.far(n).Addr(), 53) }

// A socket that has a relay asks DNS. The relay never sees that: not before the server listens, nor after
// the server or the interceptor is closed.
func TestLocalPortsNeverReachRelay(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", servesDNS), r.socket(r.udp)
		must(c.WriteToUDPAddrPort([]byte("early"), r.dns(0)))
		expectNoRequest(r.T, in)
		must(c.WriteToUDPAddrPort(nil, r.far(0)))
		relay := accept(in)
		expect(r.T, relay, nil, r.far(0))

		server := must(r.proxy.ListenPacket("udp", ":53"))
		go serveUDP(server)
		for n, size := range slices.Repeat([]int{0, 40, 1400, 5000}, 8) {
			must(c.WriteToUDPAddrPort(pattern(size), r.dns(n)))
			expect(r.T, c, pattern(size), r.dns(n))
		}
		_, err := in.Open(netip.AddrPortFrom(r.client, 9), r.dns(0))
		expectError(r.T, "Open", err, syscall.EADDRNOTAVAIL)
		server.Close()
		in.Close()
		must(c.WriteToUDPAddrPort([]byte("late"), r.dns(0)))
		synctest.Wait()
		must(c.WriteToUDPAddrPort([]byte("game"), r.far(1)))
		expect(r.T, relay, []byte("game"), r.far(1))

		connected := must(r.machine.Dial("udp", r.dns(0).String())).(*api.PacketConn)
		must(connected.Write(nil))
		_, _, err = read(connected)
		expectError(r.T, "without a server", err, syscall.ECONNREFUSED)

		in = r.intercept("udp", bySource)
		must(connected.Write(nil))
		expect(r.T, accept(in), nil, r.dns(0))
	})
}

// One socket asks many servers at once, and the answers are written in reverse order.
func TestLocalPortsReplyAsEachServer(t *testing.T) {
	eachRig(t, func(r rig) {
		r.intercept("udp", servesDNS)
		server, c := must(r.proxy.ListenPacket("udp", ":53")).(*api.PacketConn), r.socket(r.udp)
		source := netip.AddrPortFrom(r.client, c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
		for range 2 {
			var askers []netip.AddrPort
			for n := range 400 {
				must(c.WriteToUDPAddrPort(nil, r.dns(n/2))) // A and AAAA
				_, from, err := read(server)
				askers = append(askers, must(from, err))
			}
			if askers[0] != source || askers[1] != source {
				r.Errorf("the first queries are from %v, want %v", askers[:2], source)
			}
			for n, asker := range slices.Backward(askers) {
				must(server.WriteToUDPAddrPort(pattern(n), asker))
				expect(r.T, c, pattern(n), r.dns(n/2))
			}
		}
	})
}

func TestLocalPortsOfTCP(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("tcp", servesDNS)
		_, err := r.machine.Dial("tcp", r.dns(0).String())
		expectError(r.T, "without a server", err, syscall.ECONNREFUSED)
		ln := must(r.proxy.Listen("tcp", ":53"))
		for n := range 8 {
			c := must(r.machine.Dial("tcp", r.dns(n).String()))
			s := must(ln.Accept())
			must(io.WriteString(s, s.LocalAddr().String()))
			s.Close()
			if got := string(must(io.ReadAll(c))); got != r.dns(n).String() {
				r.Errorf("a connection to %v is accepted at %s", r.dns(n), got)
			}
			c.Close()
		}
		expectNoRequest(r.T, in)
	})
}
