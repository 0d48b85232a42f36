package serve

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/httpclient"
	"github.com/ringtail-net/ringtail/server"
)

// CompanionVariable is the environment variable that selects one of the [Companions] for a server
// on a host.
const CompanionVariable = "BENCH_BESIDE"

// Companions are the idle or nearly idle parts that a real program has beside its busy one. Each
// starts goroutines that run until the process ends.
var Companions = map[string]func(*ringtail.Host) error{
	"server":      idleServer,
	"queue":       idleQueue,
	"http":        healthChecks,
	"debug":       scrapedMetrics,
	"interceptor": idleInterceptor,
	"resolver":    lookups,
	"dhcp":        func(*ringtail.Host) error { return nil }, // see open
	"host":        secondHost,
	"silent":      silentConnections,
}

const (
	companionPort = 9001
	companionAddr = "127.0.0.1:9001"
)

// repeat calls f now, and returns its error. It then calls f ten times a second, because a real
// scraper or health check would often miss a measurement.
func repeat(f func() error) error {
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			f() // fails once the host is closed
		}
	}()
	return f()
}

func get(c *http.Client, url string) error {
	resp, err := c.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

func idleServer(h *ringtail.Host) error {
	s := &server.Server{Handler: respond}
	if _, err := s.Listen(h.LibOS(), netip.AddrPortFrom(netip.IPv6Unspecified(), companionPort)); err != nil {
		return err
	}
	go s.Serve(context.Background())
	return nil
}

func idleQueue(h *ringtail.Host) error {
	lib := h.NewLibOS()
	qd, err := listen(lib, companionPort)
	if err != nil {
		return err
	}
	accept, err := lib.Accept(qd)
	if err == nil {
		go lib.Wait(context.Background(), accept)
	}
	return err
}

func healthChecks(h *ringtail.Host) error {
	ln, err := h.Net().Listen("tcp", companionAddr)
	if err != nil {
		return err
	}
	go http.Serve(ln, site())
	client := httpclient.New(h.Net())
	return repeat(func() error { return get(client, "http://"+companionAddr+"/json") })
}

func scrapedMetrics(h *ringtail.Host) error {
	if _, err := debug.Serve(h, companionAddr); err != nil {
		return err
	}
	return repeat(func() error { return get(http.DefaultClient, "http://"+companionAddr+"/metrics") })
}

func idleInterceptor(h *ringtail.Host) error {
	for _, network := range []string{"tcp", "udp"} {
		in, err := h.Net().Intercept(network, api.InterceptConfig{})
		if err != nil {
			return err
		}
		go in.Next()
	}
	return nil
}

// lookups resolves a name at a DNS server on the same host, whose responses are empty.
func lookups(h *ringtail.Host) error {
	pc, err := h.Net().ListenPacket("udp", companionAddr)
	if err != nil {
		return err
	}
	go func() {
		for b := make([]byte, 512); ; {
			n, from, err := pc.ReadFrom(b)
			if err != nil {
				return
			}
			b[2], b[3] = 0x81, 0x83 // a recursive server's NXDOMAIN
			pc.WriteTo(b[:n], from)
		}
	}()
	h.Net().SetNames(api.Names{Servers: []netip.AddrPort{netip.MustParseAddrPort(companionAddr)}})
	return repeat(func() error {
		_, err := h.Net().LookupHost(context.Background(), "backend.test")
		if dns, ok := err.(*net.DNSError); ok && dns.IsNotFound {
			return nil
		}
		return err
	})
}

func secondHost(*ringtail.Host) error {
	h, err := open("tap:beside0", "198.19.0.2/24", 0, false)
	if err != nil {
		return err
	}
	ln, err := h.Net().Listen("tcp", companionAddr)
	if err == nil {
		go ln.Accept()
	}
	return err
}

// silentConnections holds 10,000 connections of the host to itself, on each of which a goroutine
// waits in Read.
func silentConnections(h *ringtail.Host) error {
	ln, err := h.Net().Listen("tcp", companionAddr)
	if err != nil {
		return err
	}
	defer ln.Close()
	for range 10000 {
		client, err := h.Net().Dial("tcp", companionAddr)
		if err != nil {
			return err
		}
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer client.Close() // keeps it from the garbage collector
			c.Read(make([]byte, 1))
		}()
	}
	return nil
}
