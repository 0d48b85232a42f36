package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// flood is more bytes than all buffers of a session hold.
const flood = 8 << 20

// A site is a balancer with its backends, and a host for clients.
type site struct {
	t        *testing.T
	config   config
	log      bytes.Buffer // read it by logged
	balancer *ringtail.Host
	clients  *ringtail.Host
	backends []*ringtail.Host
	loops    []*loop
	stop     func() error // acts like a signal, and returns the balancer's error
}

// newSite starts a balancer, and hosts for its backends on which nothing listens yet.
func newSite(t *testing.T, network *ringtailtest.Network, cores, backends int) *site {
	open := func(name string, cores int) *ringtail.Host {
		const buffer = 64 << 10 // small, so that it fills up quickly
		return network.Open(ringtail.Config{Name: name, Cores: cores, Strict: true, ReadBuffer: buffer, WriteBuffer: buffer})
	}
	s := &site{t: t}
	s.config = config{
		listen:         netip.MustParseAddrPort("[::]:8000"),
		connectTimeout: 2 * time.Second,
		stopTimeout:    10 * time.Second,
		log:            newLogger(&s.log),
	}
	for i := range backends {
		s.backends = append(s.backends, open(fmt.Sprint("backend", i), 1))
		s.config.addBackends(fmt.Sprintf("10.0.0.%d:80", i+1))
	}
	s.clients = open("clients", 1)
	s.balancer = open("balancer", cores)
	s.loops, s.stop = start(t, s.balancer.LibOS(), &s.config)
	return s
}

// start runs a balancer until stop, or the end of the test. It then checks that nothing has leaked.
func start(t *testing.T, lib *api.LibOS, c *config) (loops []*loop, stop func() error) {
	loops, err := listen(lib, c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() { result <- serve(ctx, loops) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-result
	})
	t.Cleanup(func() {
		stop()
		for _, l := range loops {
			if leaks, stats := l.lib.Leaks(), l.lib.Stats(); len(leaks) > 0 || stats.SGAs > 0 {
				t.Errorf("buffers were not freed: %+v, %v", stats, leaks)
			}
		}
	})
	return loops, stop
}

// withSite runs a test with one core, on a link without losses.
func withSite(t *testing.T, backends int, test func(*testing.T, *site)) {
	ringtailtest.Link{Faults: "delay=1ms"}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		test(t, newSite(t, network, 1, backends))
	})
}

// withSession runs a test on the two ends of one session, which must have ended afterwards.
func withSession(t *testing.T, test func(t *testing.T, s *site, client, server *api.Conn)) {
	withSite(t, 1, func(t *testing.T, s *site) {
		client, server := s.connect()
		test(t, s, client, server)
		s.expectIdle()
	})
}

// inBothDirections is like withSession, but runs the test again with the ends exchanged.
func inBothDirections(t *testing.T, test func(t *testing.T, s *site, a, b *api.Conn)) {
	t.Run("from the client", func(t *testing.T) { withSession(t, test) })
	t.Run("from the backend", func(t *testing.T) {
		withSession(t, func(t *testing.T, s *site, client, server *api.Conn) { test(t, s, server, client) })
	})
}

func (s *site) listen(backend int) net.Listener {
	ln, err := s.backends[backend].Net().Listen("tcp", ":80")
	if err != nil {
		s.t.Fatal(err)
	}
	return ln
}

func (s *site) dial() *api.Conn {
	c, err := s.clients.Net().Dial("tcp", "balancer:8000")
	if err != nil {
		s.t.Fatal(err)
	}
	return c.(*api.Conn)
}

// connect returns the two ends of a session with the first backend.
func (s *site) connect() (client, server *api.Conn) {
	ln := s.listen(0)
	defer ln.Close()
	client = s.dial()
	c, err := ln.Accept()
	if err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(2 * s.config.connectTimeout)
	return client, c.(*api.Conn)
}

// echo starts a backend that sends its number, and then echoes.
func (s *site) echo(backend int) {
	ln := s.listen(backend)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				fmt.Fprint(c, backend)
				io.Copy(c, c)
			}()
		}
	}()
}

// visit makes n connections in turn. It returns the number of each one's backend, or x for a reset.
func (s *site) visit(n int) (backends string) {
	for range n {
		c := s.dial()
		c.CloseWrite()
		got, err := io.ReadAll(c)
		if errors.Is(err, syscall.ECONNRESET) {
			got = []byte("x")
		}
		backends += string(got)
		c.Close()
	}
	return backends
}

func (s *site) expectVisits(want string) {
	s.t.Helper()
	if got := s.visit(len(want)); got != want {
		s.t.Errorf("the clients have reached the backends %q, want %q", got, want)
	}
}

// expectIdle checks that the loops have no queue but their listeners, and hold no buffer or session.
func (s *site) expectIdle() {
	s.t.Helper()
	time.Sleep(time.Minute)
	for _, l := range s.loops {
		if stats := l.lib.Stats(); stats.Queues > 1 || stats.SGAs > 0 {
			s.t.Errorf("an idle loop has %+v", stats)
		}
	}
	began := time.Now()
	if err := s.stop(); err != nil || time.Since(began) >= s.config.stopTimeout {
		s.t.Errorf("an idle balancer has stopped after %v with %v", time.Since(began), err)
	}
}

// logged returns how many lines of the log contain text.
func (s *site) logged(text string) int {
	synctest.Wait()
	return strings.Count(s.log.String(), text)
}

func expectEOF(t *testing.T, c net.Conn, want string) {
	t.Helper()
	if got, err := io.ReadAll(c); err != nil || string(got) != want {
		t.Errorf("got %d bytes (%.20q) and %v, want %d and EOF", len(got), got, err, len(want))
	}
}

func expectReset(t *testing.T, c net.Conn) {
	t.Helper()
	if n, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %d bytes and %v, want a reset", n, err)
	}
}

// fill writes until back-pressure stops it, and returns what it has written.
func fill(t *testing.T, c net.Conn) string {
	t.Helper()
	data := random(flood)
	c.SetWriteDeadline(time.Now().Add(5 * time.Second))
	n, err := c.Write(data)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("wrote %d bytes that nobody reads, and got %v", n, err)
	}
	return string(data[:n])
}

func random(n int) []byte {
	data := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n)}).Read(data)
	return data
}
