package stack

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/contract/stackconfig"
)

// loseDevice closes the device of a host's first interface, and waits until the host has noticed.
// The caller is in a bubble.
func loseDevice(h *Host) {
	h.own.links[0].dev.Close()
	synctest.Wait()
}

// unpluggedDevice returns a device whose peer never replies.
func unpluggedDevice(t *testing.T) hal.Device {
	near, far, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	return near
}

// mustDrainAtOnce checks that Drain succeeds well before an address resolution would fail.
func mustDrainAtOnce(t *testing.T, h *Host) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := h.Drain(ctx); err != nil || ctx.Err() != nil {
		t.Errorf("Drain has waited, and returned %v", err)
	}
}

// The program has closed none of its sockets, and a datagram still waits for a neighbor.
func TestHostWithoutDeviceIsNotReadyAndDrainsAtOnce(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		synctest.Test(t, func(t *testing.T) {
			a, b := pair(t, cfg, loopback.Config{})
			ready(t, a, b)
			join(t, a, b, api.TCP4, "10.0.0.2:80")
			listen(t, a, api.TCP6, "[fd00::1]:80")
			socketOf(t, a, api.TCP4)
			absent := netip.MustParseAddrPort("10.0.0.9:53")
			submit(a, api.Request{Kind: api.KindWrite, Sock: socketOf(t, a, api.UDP4), Addr: absent, Bufs: [][]byte{{1}}})
			synctest.Wait()

			loseDevice(a)
			isDown(t, "Ready", a.Ready(t.Context()))
			mustDrainAtOnce(t, a)
		})
	})
}

func TestLostDeviceEndsTheWaitForALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := make(chan struct{})
		interfaces := []Interface{{Device: unpluggedDevice(t), DHCP: true}}
		h := must(New(Config{Interfaces: interfaces, internal: stackconfig.Internal{DevicesLost: lost}}))
		defer h.Close()
		ctx, cancel := context.WithTimeout(t.Context(), patience())
		defer cancel()
		result := make(chan error, 1)
		go func() { result <- h.Ready(ctx) }()
		synctest.Wait()

		loseDevice(h)
		isDown(t, "Ready", <-result)
		<-lost
		if ctx.Err() != nil {
			t.Error("Ready has waited until its context expired")
		}
	})
}

func TestHostOutlivesOneOfTwoDevices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		first := Interface{Name: "first", Device: unpluggedDevice(t), Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.1.2/24")}}
		lost := make(chan struct{})
		cfg := Config{Interfaces: []Interface{first}, internal: stackconfig.Internal{DevicesLost: lost}}
		h := host(t, cfg, "two", near, "10.0.0.2/24")
		peer := host(t, Config{}, "peer", far, "10.0.0.1/24")
		ready(t, h, peer)

		loseDevice(h)
		if h.Stats().Interfaces[0].Failure == "" {
			t.Fatal("the first device has not failed")
		}
		ready(t, h)
		if isDone(lost) {
			t.Error("the host reports the loss of all devices")
		}
		join(t, peer, h, api.TCP4, "10.0.0.2:80")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if h.Drain(ctx) == nil {
			t.Error("Drain has not waited for the connection on the second device")
		}
	})
}
