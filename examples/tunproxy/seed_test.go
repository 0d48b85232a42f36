//go:build linux

package main

import (
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
)

// In virtual time, a seed repeats a download through the proxy with all its losses.
func TestSeedRepeatsALossyRun(t *testing.T) {
	direct := dial
	defer func() { dial = direct }()
	dial = func(context.Context, string, string) (net.Conn, error) {
		upstream, server := net.Pipe()
		go func() {
			defer server.Close()
			for range 50 {
				time.Sleep(7 * time.Millisecond)
				server.Write(make([]byte, 4000))
			}
		}()
		return upstream, nil
	}
	first, again, other := arrivals(t, 1), arrivals(t, 1), arrivals(t, 2)
	if !slices.Equal(first, again) {
		t.Errorf("one seed gave two runs:\n%v\n%v", first, again)
	}
	if slices.Equal(first, other) {
		t.Errorf("two seeds gave the same run: %v", first)
	}
}

// arrivals downloads through the proxy on a lossy link, and returns when each part has arrived.
func arrivals(t *testing.T, seed uint64) (times []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		const link, faults = "loopback:proxy", "drop=5%,delay=10ms,rate=100mbit"
		router := netip.MustParsePrefix("198.18.0.2/30")
		proxy := open(t, ringtail.Config{HAL: link, Faults: faults, Seed: seed, Addrs: []netip.Prefix{router}})
		machine := open(t, ringtail.Config{
			HAL: link, Faults: faults, Seed: seed + 100,
			Addrs: []netip.Prefix{netip.MustParsePrefix("198.18.0.1/30")}, Gateways: []netip.Addr{router.Addr()},
		})
		go serve(t.Context(), proxy.Net())
		synctest.Wait()

		start := time.Now()
		c, err := machine.Net().Dial("tcp", "203.0.113.1:80")
		check(t, err)
		defer c.Close()
		for part := make([]byte, 4000); len(times) < 50; {
			_, err := io.ReadFull(c, part)
			check(t, err)
			times = append(times, time.Since(start))
		}
	})
	return times
}
