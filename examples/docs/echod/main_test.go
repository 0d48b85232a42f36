package main

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
)

func TestEcho(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := openHost(t, "10.0.0.1/24", "")
		client := openHost(t, "10.0.0.2/24", "drop=5%,delay=50us,rate=1gbit")
		go serve(t.Context(), server)
		synctest.Wait() // until the server listens
		conn, err := client.Net().Dial("tcp", "10.0.0.1:7777")
		if errors.Is(err, syscall.EHOSTUNREACH) { // the link drops ARP too
			conn, err = client.Net().Dial("tcp", "10.0.0.1:7777")
		}
		if err != nil {
			t.Fatal(err)
		}
		start, sent := time.Now(), bytes.Repeat([]byte("hello"), 20_000)
		conn.Write(sent)
		if got, err := io.ReadAll(io.LimitReader(conn, int64(len(sent)))); !bytes.Equal(got, sent) {
			t.Fatalf("wrong echo of %d bytes: %.20q, %v", len(got), got, err)
		}
		t.Log("the echo took", time.Since(start))
	})
}

// openHost opens a host, and closes it when the test ends. It sets no Config.Seed, so that a search
// can choose the losses.
func openHost(t *testing.T, addr, faults string) *ringtail.Host {
	host, err := ringtail.Open(ringtail.Config{
		HAL:    "loopback:" + t.Name(),
		Addrs:  []netip.Prefix{netip.MustParsePrefix(addr)},
		Faults: faults,
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	timeout := time.AfterFunc(time.Minute, func() { // keep-alives hide a hang from synctest
		t.Log("the test still waits after a minute of virtual time; closing", addr)
		host.Close() // the waiting call fails
	})
	t.Cleanup(func() {
		if !timeout.Stop() {
			t.Fail()
		}
		host.Close()
	})
	return host
}
