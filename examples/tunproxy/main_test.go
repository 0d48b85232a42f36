//go:build linux

package main

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal/tun"
)

// The test needs no root, because a second host stands for the machine behind the TUN.
func TestWithoutRoot(t *testing.T) {
	dev, end, err := tun.Pipe(1500)
	check(t, err)
	proxy := open(t, ringtail.Config{Device: dev})
	dev, err = tun.New(end)
	check(t, err)
	machine := open(t, ringtail.Config{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("198.18.0.1/32")}})

	direct := dial
	defer func() { dial = direct }()
	dial = func(_ context.Context, _, address string) (net.Conn, error) {
		if address != "203.0.113.1:80" {
			return nil, errors.New("no such server")
		}
		upstream, server := net.Pipe()
		go func() {
			io.WriteString(server, "hello")
			server.Close()
		}()
		return upstream, nil
	}
	go serve(t.Context(), proxy.Net())

	c, err := machine.Net().Dial("tcp", "203.0.113.1:80")
	check(t, err)
	defer c.Close()
	greeting := make([]byte, 5)
	if _, err := io.ReadFull(c, greeting); string(greeting) != "hello" {
		t.Errorf("the client has read %q: %v", greeting, err)
	}
	if _, err := machine.Net().Dial("tcp", "203.0.113.2:80"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a dial that the upstream fails returns %v", err)
	}
}

func open(t *testing.T, cfg ringtail.Config) *ringtail.Host {
	host, err := ringtail.Open(cfg)
	check(t, err)
	t.Cleanup(func() { host.Close() })
	return host
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
