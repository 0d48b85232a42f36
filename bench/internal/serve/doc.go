// Package serve has the benchmark's servers in Go. The ordinary services are programs on net/http,
// WebSockets and quic-go. Only their sockets depend on the stack: see [Net].
//
// The echoes are small servers for microbenchmarks. They exist on package net's interfaces, for
// any stack that implements them, and on the queue API:
//
//	echo      TCP and UDP port 7
//	discard   TCP port 9: compares the data with the pattern, and sends the number of
//	          correct bytes at the end
//	chargen   TCP port 19: sends the pattern, until the client closes the connection
//	page      TCP port 80: HTTP/1.1, one page of twelve bytes
//
// Byte i of the pattern is i modulo 251, so lost, duplicate and moved bytes are detected.
//
// These servers are as simple as users write them: one goroutine a connection
// on the net API, one goroutine for all connections on the queue API. With an optimized
// server the figures would depend on the server more than on the stack.
//
// The generator on memif has two more servers: one on package server, and one that submits its ops
// in batches. Both have the echo, and on TCP port 8 they answer each request of 64 bytes with
// 64 KiB of the pattern. On TCP port 10, package server echoes one request and closes, and on port
// 11 it answers with 1 MiB.
package serve

import "sync"

// The ports, and the page, of every peer.
const (
	EchoPort     = 7
	DownloadPort = 8
	DiscardPort  = 9
	OneEchoPort  = 10
	LargePort    = 11
	ChargenPort  = 19
	DNSPort      = 53
	HTTPPort     = 80
	HTTPSPort    = 443
	GRPCPort     = 50051

	Page = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 12\r\n\r\nHello, world"
)

const (
	period   = 251
	bulk     = 256 << 10
	echoSize = 64 << 10
)

// pattern is long enough for bulk bytes from each offset below period.
var pattern = newPattern(bulk + period)

// largeResponse returns 1 MiB of the pattern. It is allocated at its first use, because it would
// change how often the other servers collect their small heaps.
var largeResponse = sync.OnceValue(func() []byte { return newPattern(1 << 20) })

func newPattern(size int) []byte {
	p := make([]byte, size)
	for i := range p {
		p[i] = byte(i % period)
	}
	return p
}

// heads counts the ends of request heads in a stream that arrives in any pieces. Requests of the
// benchmark have no bodies.
type heads struct{ matched int }

func (h *heads) feed(p []byte) (n int) {
	const end = "\r\n\r\n"
	for _, b := range p {
		switch {
		case b == end[h.matched]:
			h.matched++
		case b == '\r':
			h.matched = 1
		default:
			h.matched = 0
		}
		if h.matched == len(end) {
			h.matched = 0
			n++
		}
	}
	return n
}
