package sequences

import (
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// The ports of the program, the port of its peers, and the identifier of its ICMP sockets.
const (
	closedPort = 1
	echoPort   = 7  // TCP and UDP; the UDP socket joins groups
	unreadPort = 9  // TCP and UDP; the program neither accepts nor reads before catchUp
	briefPort  = 13 // TCP; the program closes each connection at once
	peerPort   = 5000
	pingID     = 77
)

// A program uses the sockets of a host, and checks all that it reads. Its goroutines end when the
// host is closed.
type program struct {
	t       *testing.T
	net     *api.Net
	running sync.WaitGroup
	echo    *api.PacketConn
	clients []client

	unaccepted net.Listener // at unreadPort
	unread     net.PacketConn
}

// shortBacklog is the backlog of the listener at unreadPort.
const shortBacklog = 8

// connLifetime is how long the program keeps a connection, to make room for other clients.
const connLifetime = 5 * time.Minute

// A client is a connected UDP or ICMP socket.
type client struct {
	net.Conn
	header []byte // precedes the payload of each datagram
}

// start opens the sockets.
func (p *program) start(n *api.Net) {
	p.net = n
	for _, port := range []int{echoPort, briefPort} {
		p.acceptAll(must(n.Listen("tcp", fmt.Sprint(":", port))), port)
	}
	short := api.ListenConfig{Net: n, Backlog: shortBacklog}
	p.unaccepted = must(short.Listen(p.t.Context(), "tcp", fmt.Sprint(":", unreadPort)))
	p.unread = must(n.ListenPacket("udp", fmt.Sprint(":", unreadPort)))
	p.echo = must(n.ListenPacket("udp", fmt.Sprint(":", echoPort))).(*api.PacketConn)
	p.readDatagrams(p.echo, 0, 1<<16)
	for _, f := range families {
		if err := p.echo.JoinGroup(f.group); err != nil {
			p.t.Fatal(err)
		}
		p.readDatagrams(must(n.ListenPacket(f.pings, fmt.Sprint(":", pingID))), 8, 2048)
		p.connect(f.pings, f.router.String(), icmp(f.echoRequest, 0, u32(1)))
		p.connect("udp", netip.AddrPortFrom(f.router, peerPort).String(), nil)
		p.connect("udp", netip.AddrPortFrom(f.remote, peerPort).String(), nil)
	}
}

// catchUp begins to accept and to read at unreadPort.
func (p *program) catchUp() {
	p.acceptAll(p.unaccepted, briefPort)
	p.readDatagrams(p.unread, 0, 2048)
}

// acceptAll serves the connections of a listener as those of a port.
func (p *program) acceptAll(l net.Listener, port int) {
	p.running.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			p.running.Go(func() { p.serveAs(c, "tcp", port) })
		}
	})
}

// connect adds a client, unless the host has no route to the address.
func (p *program) connect(network, address string, header []byte) {
	if c, err := p.net.Dial(network, address); err == nil {
		p.clients = append(p.clients, client{c, header})
		p.readDatagrams(c.(net.PacketConn), len(header), 2048)
	}
}

// readDatagrams checks the first size bytes of the datagrams that c receives, except for a header.
// Only the socket of echoPort responds.
func (p *program) readDatagrams(c net.PacketConn, header, size int) {
	p.running.Go(func() {
		for b := make([]byte, size); p.t.Context().Err() == nil; {
			n, from, err := c.ReadFrom(b)
			if err != nil {
				continue // an ICMP error
			}
			p.check(b[header:n], from)
			if c == p.echo {
				c.WriteTo(b[:n], from)
			}
		}
	})
}

// serveAs treats a connection or a conversation as the service of a port does.
func (p *program) serveAs(c net.Conn, network string, port int) {
	defer c.Close()
	switch port {
	case briefPort:
	case unreadPort:
		pause(p.t.Context(), connLifetime)
	default:
		if network == "tcp" { // a conversation expires by itself
			c.SetDeadline(time.Now().Add(connLifetime))
		}
		p.serve(c, network, port)
	}
}

// serve checks and echoes what it reads from a connection to a port.
func (p *program) serve(c net.Conn, network string, port int) {
	defer c.Close()
	b := make([]byte, 2048)
	kept := 0 // the end of the previous read, which the next read of a stream must continue
	for {
		n, err := c.Read(b[kept:])
		if err != nil {
			return
		}
		read := b[:kept+n]
		if network == "tcp" || !hasFormat(port) {
			p.check(read, c.RemoteAddr())
		}
		if _, err := c.Write(read[kept:]); err != nil {
			return
		}
		if network == "tcp" {
			kept = copy(b, read[max(0, len(read)-16):])
		}
	}
}

func (p *program) check(read []byte, from net.Addr) {
	if !wasSent(read) {
		p.t.Errorf("the program has read bytes that %s %v has not sent: %x", from.Network(), from, read[:min(len(read), 2048)])
	}
}

// act sends a datagram or a ping, opens a connection, or joins or leaves groups. It ignores
// errors, because earlier packets may have taken away the host's routes or addresses.
func (p *program) act(d *dice) {
	f := pick(d, families...)
	data := pattern[:d.size()]
	switch d.intN(6) {
	case 0:
		change := pick(d, p.echo.JoinGroup, p.echo.LeaveGroup)
		change(f.group)
		for n := range mostly(d, 0, 200) { // more than fit into one report
			change(nth(f.group, n))
		}
	case 1, 2:
		to := netip.AddrPortFrom(pick(d, f.router, f.remote), peerPort)
		p.running.Go(func() { p.dial(to, data) })
	case 3:
		to := netip.AddrPortFrom(pick(d, f.group, nth(f.router, d.intN(150)), pick(d, f.special...)), closedPort)
		p.running.Go(func() { p.echo.WriteToUDPAddrPort(data, to) })
	default:
		c := pick(d, p.clients...)
		p.running.Go(func() { c.Write(join(c.header, data)) })
	}
}

func (p *program) dial(to netip.AddrPort, data []byte) {
	if c, err := p.net.DialContext(p.t.Context(), "tcp", to.String()); err == nil {
		c.Write(data)
		p.serve(c, "tcp", peerPort)
	}
}
