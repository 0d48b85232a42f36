package main

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/examples/internal/exampletest"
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
