package main

import (
	"context"
	"errors"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/examples/internal/exampletest"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
)

func TestBusyClients(t *testing.T) {
	exampletest.SkipInSearch(t)
	synctest.Test(t, func(t *testing.T) {
		wire := exampletest.NewWire(t)
		server, client := wire.Host("10.0.0.1/24"), wire.Host("10.0.0.2/24")
		addr := netip.MustParseAddrPort("10.0.0.1:7")
		go echo(t.Context(), server.LibOS(), addr)
		synctest.Wait() // until the server listens
		if err := echotest.BusyClients(t.Context(), client.LibOS(), addr, "hello"); err != nil {
			t.Error(err)
		}
	})
}

func TestLostDeviceEndsTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		device, err := hal.Open("loopback:")
		if err != nil {
			t.Fatal(err)
		}
		addrs := []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}
		host, err := ringtail.Open(ringtail.Config{Device: device, Addrs: addrs})
		if err != nil {
			t.Fatal(err)
		}
		defer host.Close()
		time.AfterFunc(time.Second, func() { device.Close() })
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := echo(ctx, host.LibOS(), netip.MustParseAddrPort("[::]:7")); !errors.Is(err, syscall.ENETDOWN) {
			t.Errorf("got %v, want ENETDOWN", err)
		}
	})
}
