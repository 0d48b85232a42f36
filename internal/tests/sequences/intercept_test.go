package sequences

import (
	"context"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A decision is what a program does with a request for another host.
type decision int

const (
	accepts decision = iota
	refuses
	waits // and then accepts or refuses, or never decides
)

// allows decides about a request, whose end cancels ctx. The final client is always welcome.
func (d decision) allows(ctx context.Context, src, dst netip.Addr) bool {
	switch {
	case d == accepts || src == familyOf(src).client:
		return true
	case d == refuses:
		return false
	}
	choice := (lastByte(src) + lastByte(dst)) % 3
	if choice == 2 {
		<-ctx.Done()
	}
	pause(ctx, 5*time.Second)
	return choice == 0
}

// pause sleeps until ctx ends at the latest.
func pause(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}

// intercept serves the connections, conversations or pings that are addressed to other hosts.
func (p *program) intercept(network string, cfg api.InterceptConfig, d decision) {
	in := must(p.net.Intercept(network, cfg))
	p.running.Go(func() {
		for pending, err := in.Next(); err == nil; pending, err = in.Next() {
			p.running.Go(func() { p.serveRequest(pending, network, d) })
		}
	})
}

func (p *program) serveRequest(pending *api.PendingConn, network string, d decision) {
	if !d.allows(pending.Context(), pending.Source().Addr(), pending.Destination().Addr()) {
		pending.Refuse()
		return
	}
	c, err := pending.Accept()
	if err != nil {
		return
	}
	port := int(pending.Destination().Port())
	if network == "tcp" || port == unreadPort {
		p.serveAs(c, network, port)
	} else {
		p.answerSession(c.(*api.PacketConn), network, pending.Destination())
	}
}

// answerSession checks and echoes the datagrams or the pings of an intercepted socket, at full
// length. to is the destination of the first.
func (p *program) answerSession(c *api.PacketConn, network string, to netip.AddrPort) {
	defer c.Close()
	isConnected := c.RemoteAddr() != nil
	for b := make([]byte, 1<<16); ; {
		n, address, err := c.ReadFromUDPAddrPort(b)
		if err != nil {
			return
		}
		if !isConnected {
			to = address
		}
		if network != "udp" {
			p.check(b[8:n], c.LocalAddr())
			b[0] = familyOf(to.Addr()).echoReply
		} else if !hasFormat(int(to.Port())) {
			p.check(b[:n], c.LocalAddr())
		}
		if isConnected {
			c.Write(b[:n])
		} else {
			c.WriteToUDPAddrPort(b[:n], to)
		}
	}
}
