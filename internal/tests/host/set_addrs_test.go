package host_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/stack"
)

// openOnWire opens a host on the test's wire, and waits until it is ready.
func openOnWire(t *testing.T, cfg ringtail.Config, addrs ...string) *ringtail.Host {
	t.Helper()
	cfg.HAL, cfg.Addrs = "loopback:wire", prefixes(addrs...)
	h := orPanic(ringtail.Open(cfg))
	t.Cleanup(func() { h.Close() })
	if err := h.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return h
}

func setAddrs(t *testing.T, h *ringtail.Host, addrs ...string) {
	t.Helper()
	if err := errors.Join(h.SetAddrs(prefixes(addrs...)...), h.Ready(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got := h.Addrs(); !slices.Equal(got, prefixes(addrs...)) {
		t.Fatalf("Addrs returns %v, want %v", got, addrs)
	}
}

// passByte sends a byte from one end of a connection to the other.
func passByte(from, to net.Conn) error {
	if _, err := from.Write([]byte{1}); err != nil {
		return err
	}
	_, err := io.ReadFull(to, make([]byte, 1))
	return err
}

func TestSetAddrs(t *testing.T) {
	for _, cfg := range []ringtail.Config{{}, {TCP: stack.TCPGVisor}, {Cores: 4}} {
		for _, form := range []string{"10.0.0.%d/24", "fd00::%d/64"} {
			t.Run(fmt.Sprint(cfg.TCP, cfg.Cores, form[:4]), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { replaceOneOfTwo(t, cfg, form) })
			})
		}
	}
}

func replaceOneOfTwo(t *testing.T, cfg ringtail.Config, form string) {
	kept, old, next := fmt.Sprintf(form, 1), fmt.Sprintf(form, 2), fmt.Sprintf(form, 3)
	server, client := openOnWire(t, cfg, kept, old), openOnWire(t, ringtail.Config{}, fmt.Sprintf(form, 9))
	ln, udp := listen(t, server), orPanic(server.Net().ListenPacket("udp", ":80"))
	port80 := func(p string) string { return netip.AddrPortFrom(netip.MustParsePrefix(p).Addr(), 80).String() }
	connectTo := func(p string) (pairs [16][2]net.Conn) { // enough to reach every core
		for i := range pairs {
			pairs[i] = [2]net.Conn{orPanic(client.Net().Dial("tcp", port80(p))), orPanic(ln.Accept())}
		}
		return pairs
	}
	onKept, onOld := connectTo(kept), connectTo(old)

	setAddrs(t, server, kept, next)

	for _, pair := range onOld {
		if _, err := pair[1].Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNABORTED) {
			t.Errorf("a connection of the removed address reads %v, want ECONNABORTED", err)
		}
	}
	onNext := connectTo(next)
	for _, pair := range slices.Concat(onKept[:], onNext[:]) {
		if err := errors.Join(passByte(pair[0], pair[1]), passByte(pair[1], pair[0])); err != nil {
			t.Errorf("a connection of %v: %v", pair[1].LocalAddr(), err)
		}
	}
	asker, b := orPanic(client.Net().Dial("udp", port80(next))), make([]byte, 1)
	orPanic(asker.Write(b))
	if _, from, err := udp.ReadFrom(b); err != nil || from.String() != asker.LocalAddr().String() {
		t.Errorf("a datagram to the new address: from %v, %v", from, err)
	}
	if _, err := client.Net().Dial("tcp", port80(old)); err == nil {
		t.Error("the removed address still accepts connections")
	}
	openOnWire(t, ringtail.Config{}, old) // the address is free for others
}

func TestSetAddrsKeepsConnectionsIfOnlyThePrefixChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := openOnWire(t, ringtail.Config{}, "10.0.0.1/24"), openOnWire(t, ringtail.Config{}, "10.0.0.2/24")
		accepted, dialed := connect(t, listen(t, server), client)
		listen(t, openOnWire(t, ringtail.Config{}, "10.0.7.1/16"))

		setAddrs(t, server, "10.0.0.1/16")

		if err := errors.Join(passByte(accepted, dialed), passByte(dialed, accepted)); err != nil {
			t.Error(err)
		}
		if _, err := server.Net().Dial("tcp", "10.0.7.1:80"); err != nil {
			t.Error("a dial into the larger subnet:", err)
		}
	})
}

func TestSetAddrsMovesDialsToTheNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listen(t, openOnWire(t, ringtail.Config{}, "10.0.0.1/24", "fd00::1/64"))
		client := openOnWire(t, ringtail.Config{}, "10.0.0.2/24")
		orPanic(client.Net().Dial("tcp", "10.0.0.1:80"))
		for _, step := range []struct{ own, server string }{
			{"10.0.0.3/24", "10.0.0.1:80"},
			{"fd00::3/64", "[fd00::1]:80"}, // the host's first IPv6 address
			{"10.0.0.2/24", "10.0.0.1:80"},
		} {
			setAddrs(t, client, step.own)
			from := orPanic(client.Net().Dial("tcp", step.server)).LocalAddr().(*net.TCPAddr).AddrPort().Addr()
			if from != netip.MustParsePrefix(step.own).Addr() {
				t.Errorf("with the address %s, a dial comes from %v", step.own, from)
			}
		}
		setAddrs(t, client)
		if _, err := client.Net().Dial("tcp", "10.0.0.1:80"); err == nil {
			t.Error("a host without an address can dial")
		}
	})
}

func TestSetAddrsRecoversFromADuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, h := openOnWire(t, ringtail.Config{}, "10.0.0.1/24"), openOnWire(t, ringtail.Config{}, "10.0.0.2/24")
		for range 2 {
			if err := errors.Join(h.SetAddrs(prefixes("10.0.0.1/24")...), h.Ready(t.Context())); !errors.Is(err, syscall.EADDRINUSE) {
				t.Fatalf("got %v, want EADDRINUSE", err)
			}
		}
		setAddrs(t, other, "10.0.0.2/24")
		setAddrs(t, h, "10.0.0.1/24")
		connect(t, listen(t, h), other)
	})
}

func TestSetAddrsRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openOnWire(t, ringtail.Config{MTU: 1200}, "10.0.0.1/24")
		for want, addrs := range map[string][]netip.Prefix{
			"invalid":                  {{}},
			"twice":                    prefixes("10.0.0.2/24", "10.0.0.2/16"),
			"not an address of a host": prefixes("224.0.0.1/24"),
			"255.255.255.255":          prefixes("10.0.0.2/24", "255.255.255.255/32"),
			"1280":                     prefixes("fd00::1/64"),
		} {
			if err := h.SetAddrs(addrs...); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: got %v, want an error with %q", addrs, err, want)
			}
		}
		if got := h.Addrs(); !slices.Equal(got, prefixes("10.0.0.1/24")) {
			t.Errorf("after the errors, the host has %v", got)
		}
		connect(t, listen(t, h), openOnWire(t, ringtail.Config{}, "10.0.0.2/24"))
		h.Close()
		if err := h.SetAddrs(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
	if err := openKernel(t, ringtail.Config{}).SetAddrs(); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("on kernel: %v", err)
	}
}

// openPipedHosts returns two hosts at the ends of a point-to-point link. It doesn't wait for Ready.
func openPipedHosts(t *testing.T, cfg ringtail.Config, own string) (h, peer *ringtail.Host) {
	dev, end, err := tun.Pipe(1500)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Device, cfg.Addrs = dev, prefixes(own)
	h = orPanic(ringtail.Open(cfg))
	peer = orPanic(ringtail.Open(ringtail.Config{Device: orPanic(tun.New(end)), Addrs: prefixes("10.0.0.1/24", "fd00::1/64")}))
	t.Cleanup(func() { h.Close(); peer.Close() })
	return h, peer
}

// A point-to-point link has no station that could answer a check for duplicates.
func TestAddressOfTunnelWorksAtOnce(t *testing.T) {
	for _, cfg := range []ringtail.Config{{}, {TCP: stack.TCPGVisor}, {Cores: 2}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			h, peer := openPipedHosts(t, cfg, "fd00::2/64")
			listen(t, peer)
			for i := range 16 { // enough to reach every core
				own := fmt.Sprintf("fd00::%x", 2+i)
				if i > 0 {
					if err := h.SetAddrs(prefixes(own + "/64")...); err != nil {
						t.Fatal(err)
					}
				}
				c, err := h.Net().Dial("tcp", "[fd00::1]:80")
				if err != nil || c.LocalAddr().(*net.TCPAddr).IP.String() != own || time.Since(began) >= time.Second { // a check or a lost SYN takes that long
					t.Fatalf("%s, %d cores: a dial from %s ends after %v of virtual time: %v", cfg.TCP, cfg.Cores, own, time.Since(began), err)
				}
			}
		})
	}
}

// A dial that takes an address just before SetAddrs removes it must not be left to time out.
func TestSetAddrsAbortsConcurrentDials(t *testing.T) {
	for _, cfg := range []ringtail.Config{{Cores: 2}, {Cores: 2, TCP: stack.TCPGVisor}} {
		synctest.Test(t, func(t *testing.T) {
			h, _ := openPipedHosts(t, cfg, "10.0.0.2/24")
			for i := range 300 {
				var dials sync.WaitGroup
				for range 8 {
					dials.Go(func() {
						// The peer refuses the dial, unless the host aborts it first.
						if _, err := h.Net().Dial("tcp", "10.0.0.1:80"); errors.Is(err, syscall.ETIMEDOUT) {
							t.Errorf("%s: change %d: %v", cfg.TCP, i, err)
						}
					})
				}
				if err := h.SetAddrs(prefixes(fmt.Sprintf("10.0.0.%d/24", 3+i%200))...); err != nil {
					t.Error(err)
				}
				dials.Wait()
			}
		})
	}
}
