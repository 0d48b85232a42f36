package host_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A subnet has the address of a host, and the addresses of its neighbors.
type subnet struct {
	host      netip.Prefix
	neighbors []netip.Prefix
}

func forEachSubnet(t *testing.T, f func(t *testing.T, s subnet)) {
	neighbors := testenv.Size(300, 1000, 1000)
	if testenv.Race {
		// One host has all these addresses, and gVisor's search among them takes linear time.
		neighbors = 300
	}
	for family, host := range map[string]string{"IPv4": "10.77.0.1/16", "IPv6": "fd77::1/64"} {
		s := subnet{host: netip.MustParsePrefix(host)}
		a := s.host.Addr()
		for range neighbors {
			a = a.Next()
			s.neighbors = append(s.neighbors, netip.PrefixFrom(a, s.host.Bits()))
		}
		t.Run(family, func(t *testing.T) { f(t, s) })
	}
}

// dialAll makes a host dial all its neighbors at once. ln listens on all their addresses.
func (s subnet) dialAll(t *testing.T, host *ringtail.Host, ln net.Listener) {
	var all sync.WaitGroup
	defer all.Wait()
	defer ln.Close()
	all.Go(func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			defer c.Close()
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	errs := make(chan error)
	for _, p := range s.neighbors {
		all.Go(func() {
			c, err := host.Net().DialContext(ctx, "tcp", netip.AddrPortFrom(p.Addr(), 7).String())
			if err == nil {
				c.Close()
			}
			errs <- err
		})
	}
	var failures []error
	for range s.neighbors {
		if err := <-errs; err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) > 0 {
		t.Errorf("%d of %d dials have failed, the first with: %v", len(failures), len(s.neighbors), failures[0])
	}
}

// The link's queue drops most of the first requests for MAC addresses, so the dials depend on the
// pacing of the repeats.
func TestDialsToManyNeighbors(t *testing.T) {
	forEachSubnet(t, func(t *testing.T, s subnet) {
		for _, cfg := range []ringtail.Config{{TCP: "ringtail", Cores: 1}, {TCP: "ringtail", Cores: 4}, {TCP: "gvisor", Cores: 1}} {
			t.Run(fmt.Sprint(cfg.TCP, cfg.Cores), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					open := func(cfg ringtail.Config, addrs ...netip.Prefix) *ringtail.Host {
						cfg.HAL = "loopback:neighbors"
						cfg.Faults = "delay=100us,rate=1gbit,queue=50"
						cfg.Addrs = addrs
						h, err := ringtail.Open(cfg)
						if err != nil {
							t.Fatal(err)
						}
						t.Cleanup(func() { h.Close() })
						if err := h.Ready(t.Context()); err != nil {
							t.Fatal(err)
						}
						return h
					}
					ln, err := open(ringtail.Config{}, s.neighbors...).Net().Listen("tcp", ":7")
					if err != nil {
						t.Fatal(err)
					}
					s.dialAll(t, open(cfg, s.host), ln)
				})
			})
		}
	})
}
