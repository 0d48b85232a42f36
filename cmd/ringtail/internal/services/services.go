// Package services has the classic small servers, for trying a stack: echo
// (RFC 862, TCP and UDP port 7), discard (RFC 863, TCP port 9), chargen (RFC 864,
// TCP port 19) and a small HTTP site (TCP port 80). The first three run on either
// API of a host, with the same data for clients. The site always runs on net/http.
//
//	s := services.New(services.Config{Stats: host.Stats})
//	err := s.ServeQueues(ctx, host.LibOS(), ready) // package server, on each core
//	err := s.ServeNet(ctx, host.Net(), ready)      // a goroutine a connection
//
// The site:
//
//	GET  /         "Hello, world\n"
//	GET  /bytes/N  N bytes; byte i is i modulo 251
//	POST /sum      the SHA-256 of the body, in hex, and a line feed
//	GET  /stats    all counters as JSON
//	GET  /metrics  all counters as Prometheus text, version 0.0.4
//
// The bodies of /bytes/N and /sum are streamed, and never held as a whole. A client that
// reads slowly delays only its own replies.
//
// Note: echo over UDP does not answer ports below 1024. Two servers that
// answer each other would never stop. On package server, chargen discards a
// client's bytes only while that client reads.
package services

import (
	"log/slog"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// The ports of the services.
const (
	echoPort    = 7
	discardPort = 9
	chargenPort = 19
	httpPort    = 80
)

// lowestUDPPort is the lowest port whose datagrams are answered.
const lowestUDPPort = 1024

// Config configures the services. The zero value works.
type Config struct {
	// Stats returns the counters and the connections of the host under the services, for /stats.
	// Nil: they are all zero.
	Stats func() stack.Stats

	// Counters returns them for /metrics, which needs no connections. Nil: Stats.
	Counters func() stack.Stats

	// QueueStats returns the counters of the queue API, for /metrics. Nil: they are left out.
	QueueStats func() api.Stats

	// Idle is the time without a byte in either direction after which a connection is
	// dropped. Zero: five minutes.
	Idle time.Duration

	// PortOffset is added to all ports, for a program that may not listen below 1024.
	PortOffset int

	// Logger gets a line for each connection that ends with an error, at the
	// debug level, and a warning for each accept of the net API that fails. Package server
	// warns through the host's logger. Nil: there is no log.
	Logger *slog.Logger
}

// Services are the services of one host. They can be served on both APIs, one after the
// other.
type Services struct {
	stats, counters func() stack.Stats
	queueStats      func() api.Stats
	idle            time.Duration
	ports           int // PortOffset
	log             *slog.Logger
	began           time.Time

	echoTCP, echoUDP, discard, chargen, web total
	http                                    statuses
}

// New returns services. ServeQueues or ServeNet serves them.
func New(c Config) *Services {
	s := &Services{stats: c.Stats, counters: c.Counters, queueStats: c.QueueStats, idle: c.Idle, ports: c.PortOffset, log: c.Logger}
	if s.stats == nil {
		s.stats = func() stack.Stats { return stack.Stats{} }
	}
	if s.counters == nil {
		s.counters = s.stats
	}
	if s.idle == 0 {
		s.idle = 5 * time.Minute
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.began = time.Now()
	return s
}

// A Snapshot is all counters at one moment.
type Snapshot struct {
	UptimeSeconds float64            `json:"uptime_seconds"`
	Services      map[string]Counter `json:"services"`
	HTTPReplies   map[int]uint64     `json:"http_replies"` // by status
	Host          stack.Stats        `json:"host"`
}

// Snapshot reads the counters.
func (s *Services) Snapshot() Snapshot { return s.snapshot(s.stats()) }

func (s *Services) snapshot(host stack.Stats) Snapshot {
	return Snapshot{
		UptimeSeconds: time.Since(s.began).Seconds(),
		Services: map[string]Counter{
			"echo_tcp": s.echoTCP.read(), "echo_udp": s.echoUDP.read(), "discard": s.discard.read(),
			"chargen": s.chargen.read(), "http": s.web.read(),
		},
		HTTPReplies: s.http.read(),
		Host:        host,
	}
}
