package main

import (
	"bytes"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
)

func TestEcho(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := ringtail.Config{HAL: "loopback:echo", Faults: "drop=5%,delay=20ms,rate=1gbit"}
		server, client := open(t, cfg, "10.0.0.1/24", 1), open(t, cfg, "10.0.0.2/24", 2) // seeds
		go serve(t.Context(), server)
		conn, err := client.Net().Dial("tcp", "10.0.0.1:7777")
		if err != nil {
			t.Fatal(err)
		}
		start, sent := time.Now(), bytes.Repeat([]byte("hello"), 20_000)
		conn.Write(sent)
		if got, err := io.ReadAll(io.LimitReader(conn, int64(len(sent)))); !bytes.Equal(got, sent) {
			t.Fatal("wrong echo:", err)
		}
		t.Log("the echo took", time.Since(start))
	})
}

// open opens a host with an address and a seed of its own, and closes it when the test ends.
func open(t *testing.T, cfg ringtail.Config, addr string, seed uint64) *ringtail.Host {
	cfg.Addrs = []netip.Prefix{netip.MustParsePrefix(addr)}
	cfg.Seed = seed
	host, err := ringtail.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { host.Close() })
	return host
}
