package netconf_test

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/netconf"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// TestDuplicatesAreReported: another host has the address already.
func TestDuplicatesAreReported(t *testing.T) {
	for _, at := range []string{"10.0.0.1/24", "fd00::1/64"} {
		t.Run(at, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				da, db, err := loopback.Pair(loopback.Config{})
				if err != nil {
					t.Fatal(err)
				}
				first := host(t, stack.Config{}, "first", da, at)
				if err := first.Ready(t.Context()); err != nil {
					t.Fatal(err)
				}
				second := host(t, stack.Config{}, "second", stacktest.External{Device: db}, at)
				if err := second.Ready(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
					t.Errorf("ready: %v", err)
				}
				s := socketOf(t, second, api.TCP)
				addr := netip.AddrPortFrom(netip.MustParsePrefix(at).Addr(), 80)
				if err := call(t, second, api.Request{Kind: api.KindBind, Sock: s, Addr: addr}).Err; !errors.Is(err, syscall.EADDRNOTAVAIL) {
					t.Errorf("bind to the address of another: %v", err)
				}
				if addrs := second.Stats().Interfaces[0].Addrs; len(addrs) > 0 {
					t.Errorf("the second host still has %v", addrs)
				}
				if err := first.Ready(t.Context()); err != nil {
					t.Errorf("the first host: %v", err)
				}
			})
		})
	}
}

// On a wire in memory the second host with an address fails at once, also if the first one is not
// ready yet. The address is free again when its host is closed.
func TestDuplicatesOnAWireInMemory(t *testing.T) {
	for _, at := range []string{"10.0.0.1/24", "fd00::1/64"} {
		synctest.Test(t, func(t *testing.T) {
			open := func(cfg stack.Config) *stack.Host {
				dev, err := hal.Open("loopback:duplicates")
				if err != nil {
					t.Fatal(err)
				}
				cfg.Interfaces = []stack.Interface{{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix(at)}}}
				h, err := stack.New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { h.Close() })
				return h
			}
			first, second := open(stack.Config{}), open(stack.Config{})
			if err := second.Ready(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
				t.Errorf("%s, the second host: %v", at, err)
			}
			addr := netip.AddrPortFrom(netip.MustParsePrefix(at).Addr(), 80)
			if r := call(t, second, api.Request{Kind: api.KindBind, Sock: socketOf(t, second, api.TCP), Addr: addr}); r.Err != syscall.EADDRNOTAVAIL {
				t.Errorf("bind to %v: %v", addr, r.Err)
			}
			if err := first.Ready(t.Context()); err != nil {
				t.Errorf("%s, the first host: %v", at, err)
			}
			first.Close()
			for _, cfg := range []stack.Config{{Name: "successor"}, {Name: "unchecked", NoAddressCheck: true}} {
				if err := open(cfg).Ready(t.Context()); err != nil {
					t.Errorf("%s, %s: %v", at, cfg.Name, err)
				}
			}
		})
	}
}

// TestMovedHostIsFound: a host starts with the address of a closed one, and another link
// address. A peer that has the old link address in its neighbor table gets the new one.
func TestMovedHostIsFound(t *testing.T) {
	for _, at := range []string{"10.0.0.1/24", "fd00::1/64"} {
		for name, cfg := range map[string]stack.Config{"checked": {}, "not checked": {NoAddressCheck: true}} {
			t.Run(at+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					wire, err := loopback.New(loopback.Config{})
					if err != nil {
						t.Fatal(err)
					}
					open := func() hal.Device {
						dev, err := wire.Device(loopback.Config{})
						if err != nil {
							t.Fatal(err)
						}
						return dev
					}
					addr := netip.MustParsePrefix(at).Addr()
					peer := host(t, stack.Config{NoAddressCheck: true}, "peer", open(), "10.0.0.9/24", "fd00::9/64")
					old := host(t, stack.Config{NoAddressCheck: true}, "old", open(), at)
					join(t, peer, old, api.TCP, netip.AddrPortFrom(addr, 80).String())
					old.Close()
					dev := open() // a new device: it has received nothing from the old host
					moved := host(t, cfg, "moved", stacktest.External{Device: dev}, at)
					if err := moved.Ready(t.Context()); err != nil {
						t.Fatal(err)
					}
					testenv.WaitUntil(t, "the peer knows the new link address", func() bool {
						for _, n := range peer.Stats().Interfaces[0].Neighbors {
							if n.Addr == addr {
								return n.MAC == dev.Info().MAC.String()
							}
						}
						return false
					})
				})
			})
		}
	}
}

// A host that waits in vain for a router refuses its own dials at once, and those of others after quietStart.
func TestQuietStartEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		da, db, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		client := host(t, stack.Config{}, "client", da, "10.0.0.1/24")
		server, err := stack.New(stack.Config{Interfaces: []stack.Interface{{Device: stacktest.External{Device: db}, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}, SLAAC: true}}})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		dial := func(from *stack.Host) <-chan api.Result {
			f := submit(from, api.Request{Kind: api.KindConnect, Sock: socketOf(t, from, api.TCP4), Addr: netip.MustParseAddrPort("10.0.0.2:80")})
			time.Sleep(100 * time.Millisecond)
			return f
		}
		isRefused := func(f <-chan api.Result) bool { return len(f) > 0 && errors.Is((<-f).Err, syscall.ECONNREFUSED) }
		if !isRefused(dial(server)) {
			t.Error("the host's own dial is not refused")
		}
		if isRefused(dial(client)) {
			t.Error("a dial is refused before the host is ready")
		}
		time.Sleep(netconf.QuietStart)
		if !isRefused(dial(client)) {
			t.Errorf("a dial is not refused after %v", netconf.QuietStart)
		}
	})
}
