package examples_test

import (
	"log/slog"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
)

func TestOverLossyLink(t *testing.T) {
	t.Run("long", func(t *testing.T) { testRequests(t, "drop=10%,delay=20ms,rate=1gbit") })
	t.Run("short", func(t *testing.T) { testRequests(t, "drop=10%,delay=50us,rate=1gbit") })
}

func testRequests(t *testing.T, faults string) {
	synctest.Test(t, func(t *testing.T) {
		server := openHost(t, "10.0.0.1/24", "")
		client := openHost(t, "10.0.0.2/24", faults)
		ln, err := server.Net().Listen("tcp", ":80")
		if err != nil {
			t.Fatal(err)
		}
		go http.Serve(ln, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))

		web := http.Client{Transport: &http.Transport{DialContext: client.Net().DialContext}, Timeout: 3 * time.Second}
		start := time.Now()
		for range 20 {
			response, err := web.Get("http://10.0.0.1/")
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
		}
		t.Log(time.Since(start), "with", client.Stats().TCP.Retransmits, "retransmissions")
	})
}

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
	timeout := time.AfterFunc(time.Hour, func() { // keep-alives hide a hang from synctest
		t.Log("the test still waits after an hour of virtual time; closing", addr)
		host.Close() // the waiting call fails
	})
	t.Cleanup(func() {
		if !timeout.Stop() {
			t.Fail()
		}
		host.Close()
	})
	if err := host.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return host
}
