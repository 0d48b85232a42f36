package gateway

import (
	"context"
	"net"
	"net/netip"
	"testing"
)

// A connected client accepts replies only from the address that it has dialed. The kernel would
// choose the client's own address as their source.
func TestForwarderRepliesFromDialedAddress(t *testing.T) {
	if !onMachine(t) {
		return
	}
	for _, c := range []struct{ network, client, dialed string }{
		{"udp4", "127.0.0.1", "127.0.0.2"},
		{"udp", "127.0.0.1", "127.0.0.2"},
		{"udp", "::1", "2001:db8::2"},
	} {
		t.Run(c.network+" "+c.dialed, func(t *testing.T) {
			pc := must(net.ListenUDP(c.network, nil))
			f := Forwarder{Target: echo(t, "udp")}
			background(t, func(ctx context.Context) error { return f.ServePackets(ctx, pc) })
			port := pc.LocalAddr().(*net.UDPAddr).AddrPort().Port()
			for _, addr := range []string{c.client, c.dialed} { // the first echo shows that f has started
				to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(addr), port))
				client := must(net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(c.client)}, to))
				checkEcho(t, guarded(t, client), "hello")
			}
		})
	}
}
