package main

import "sync/atomic"

// A traffic is what a client does. Each of these counts as one operation.
type traffic int

const (
	requests    traffic = iota // a request and its response on an open connection
	connections                // a connection with one request, which the client closes
	datagrams                  // a datagram and its response
)

const (
	echoPort, backendPort = 7, 9
	requestSize           = 64

	hostIP, routerIP ip = 10<<24 | 2, 10<<24 | 1
	backendIP        ip = 10<<24 | 1<<16 | 1 // the first of several
	clientIP         ip = 100<<24 | 64<<16   // each queue has 65,536 addresses from here on
)

// A network has a ring for each receive queue, with the packets that are on their way to the host.
type network []chan packet

// clients are the peers behind one queue: its clients, and the backends of a proxy. They keep no
// state for a connection, because each packet of the host determines their next one. So they would
// take a retransmission for a new response, but their network loses and delays nothing.
type clients struct {
	traffic traffic
	network network
	ring    chan packet // this queue's part of network
	firstIP ip
	port    uint16 // of all clients; RSS assigns it to this queue
	started atomic.Uint32
	faults  *atomic.Int64
}

func (c *clients) init(t traffic, n network, queue int, faults *atomic.Int64) {
	c.traffic, c.network, c.ring, c.faults = t, n, n[queue], faults
	c.firstIP = clientIP + ip(queue)<<16
	for c.port = 1024; queueOf(c.port, echoPort, len(n)) != queue; {
		c.port++
	}
}

// newClient sends the first packet of a client. Any goroutine may call it.
func (c *clients) newClient() {
	n := c.started.Add(1)
	p := packet{kind: tcp, peer: c.firstIP + ip(uint16(n)), port: c.port, hostPort: echoPort, seq: n << 8}
	if c.traffic == datagrams {
		p.kind = udp
		c.send(p, 0, requestSize)
	} else {
		c.send(p, syn, 0)
	}
}

// send puts p, with the given flags and size, into the ring that RSS chooses.
func (c *clients) send(p packet, flags uint8, size int) {
	p.flags, p.size = flags, size
	select {
	case c.network[queueOf(p.port, p.hostPort, len(c.network))] <- p:
	default:
		c.faults.Add(1)
	}
}

// respond sends the peer's reaction to a packet of the host.
func (c *clients) respond(p packet) {
	p.seq, p.ack = p.ack, p.seq+uint32(p.size)
	if p.flags&(syn|fin) != 0 {
		p.ack++
	}
	switch {
	case p.flags&rst != 0, p.size != 0 && p.size != requestSize:
		c.faults.Add(1)
	case p.kind == arp:
		c.send(p, 0, 0)
	case p.kind == udp:
		p.completes = true
		c.send(p, 0, requestSize)
	case p.port == backendPort:
		c.respondAsBackend(p)
	default:
		c.respondAsClient(p)
	}
}

func (c *clients) respondAsClient(p packet) {
	switch {
	case p.flags&syn != 0:
		c.send(p, ack, 0)
		c.send(p, ack|psh, requestSize)
	case p.flags&fin != 0:
		p.completes = true
		c.send(p, ack, 0)
		c.newClient()
	case p.size > 0 && c.traffic == requests:
		p.completes = true
		c.send(p, ack|psh, requestSize)
	case p.size > 0:
		c.send(p, ack|fin, 0)
	}
}

// respondAsBackend echoes one request, and closes the connection.
func (c *clients) respondAsBackend(p packet) {
	switch {
	case p.flags&syn != 0:
		c.send(p, syn|ack, 0)
	case p.size > 0:
		c.send(p, ack|psh|fin, p.size)
	case p.flags&fin != 0:
		c.send(p, ack, 0)
	}
}
