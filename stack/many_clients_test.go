package stack

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// All clients behind a router share one next hop and its headers. Each must get its own bytes, also
// after the router has announced another MAC address.
func TestClientsBehindARouterGetTheirOwnBytes(t *testing.T) {
	const clients = 300
	c := new(scriptedClients)
	h := c.open(t, 1, func(i *Interface) { i.Neighbors = nil })
	routerMAC := scriptedRouterMAC
	announce := func() {
		request := arpPacket(1, routerMAC, scriptedRouter, hal.MAC{}, scriptedHost)
		c.ring = append(c.ring, ether(hal.Broadcast, routerMAC, iphdr.EtherARP, request))
		h.Turn()
	}
	announce()
	ln := must(h.lib.Net().Listen("tcp", ":7"))
	datagrams := must(h.lib.Net().ListenPacket("udp", ":7"))
	c.dial(clients, 7)
	h.turnUntil("the first requests arrive", func() bool { return len(c.ring) == 0 })
	var conns []net.Conn
	for range clients {
		conns = append(conns, must(ln.Accept()))
	}

	var packets, wrong int
	c.onFrame = func(f []byte) {
		p, err := offload.Parse(f)
		if err != nil || p.EtherType == iphdr.EtherARP || p.Payload == p.Total {
			return
		}
		packets++
		if hal.MAC(f) != routerMAC || string(f[p.Payload:p.Total]) != netip.AddrPortFrom(p.Dst, p.DstPort).String() {
			wrong++
		}
		c.receive(f[p.L3:])
	}
	for moves := range 3 {
		packets, wrong = 0, 0
		for _, conn := range conns {
			client := conn.RemoteAddr().(*net.TCPAddr).AddrPort()
			must(io.WriteString(conn, client.String()))
			must(datagrams.WriteTo([]byte(client.String()), net.UDPAddrFromAddrPort(client)))
		}
		h.Turn()
		if packets != 2*clients || wrong > 0 {
			t.Fatalf("after %d moves, %d clients have got %d packets, of which %d are wrong", moves, clients, packets, wrong)
		}
		c.ring, c.idle = c.idle, nil // the next requests acknowledge the responses
		h.turnUntil("the next requests arrive", func() bool { return len(c.ring) == 0 })
		routerMAC[4]++
		announce()
	}
}

// Short connections of the net API end in several ways, beside many idle ones. The server's reads
// meet their deadlines, and it writes to connections that it has closed.
func TestShortConnectionsGetTheirOwnBytes(t *testing.T) {
	p := newReusePair(t, 1)
	ln := must(p.server.Net().Listen("tcp", ":8"))
	dial := func() net.Conn { return must(p.client.Net().Dial("tcp", "10.0.0.2:8")) }
	for range 100 {
		defer dial().Close()
		defer must(ln.Accept()).Close()
	}

	var servers, clients sync.WaitGroup
	var lastClosed atomic.Pointer[net.Conn]
	servers.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			if old := lastClosed.Load(); old != nil {
				if _, err := io.WriteString(*old, "stale"); !errors.Is(err, net.ErrClosed) {
					t.Errorf("a write on a closed connection: %v", err)
				}
			}
			servers.Go(func() {
				echoWithDeadlines(conn)
				conn.Close()
				lastClosed.Store(&conn)
			})
		}
	})
	for id := range 8 {
		clients.Go(func() {
			for i := 0; i < 30 && !t.Failed(); i++ {
				conn := dial()
				conn.SetDeadline(time.Now().Add(testenv.Patience))
				sent := strings.Repeat(fmt.Sprint(id, "/", i, " "), 1+10*i) + []string{"!", "", ""}[i%3]
				io.WriteString(conn, sent)
				if i%5 == 0 { // the client resets the connection during the response
					conn.(*api.Conn).SetLinger(0)
					sent = sent[:len(sent)/2]
				}
				got := make([]byte, len(sent))
				if _, err := io.ReadFull(conn, got); err != nil || string(got) != sent {
					t.Errorf("read %.40q instead of %.40q: %v", got, sent, err)
				}
				conn.Close()
			}
		})
	}
	clients.Wait()
	ln.Close()
	servers.Wait()
}

// echoWithDeadlines echoes up to EOF or an exclamation mark. The deadlines of its first reads race
// with the bytes.
func echoWithDeadlines(conn net.Conn) {
	p := make([]byte, 512)
	for i := 0; ; i++ {
		var deadline time.Time
		if i < 4 {
			deadline = time.Now().Add(time.Duration(i) * 50 * time.Microsecond)
		}
		conn.SetReadDeadline(deadline)
		n, err := conn.Read(p)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		conn.Write(p[:n])
		if err != nil || p[n-1] == '!' {
			return
		}
	}
}
