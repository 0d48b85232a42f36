package examples_test

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

func TestOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startShop(t)
		get := newShopClient(t)
		wantError(t, get(), nil)

		server.SetFaults("drop=100%") // a partition: the request times out
		wantError(t, get(), context.DeadlineExceeded)
		server.SetFaults("off")
		wantError(t, get(), nil)

		server.SetFaults("drop=100%") // a crash: the resets of Close are lost, so connections stay half-open
		server.Close()
		wantError(t, get(), context.DeadlineExceeded)

		startShop(t) // a restart: Open with the same IP address
		wantError(t, get(), nil)
	})
}

// startShop opens a host with a web server. SetFaults needs a value in Config.Faults.
func startShop(t *testing.T) *ringtail.Host {
	host := openHost(t, "10.0.0.1/24", "off")
	ln, err := host.Net().Listen("tcp", ":80")
	wantError(t, err, nil)
	go http.Serve(ln, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	return host
}

// newShopClient opens a host, and returns a function that sends a request to the shop by its name.
func newShopClient(t *testing.T) (get func() error) {
	host, err := ringtail.Open(ringtail.Config{
		HAL:    "loopback:" + t.Name(),
		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")},
		Faults: "delay=50us,rate=1gbit",
		Names:  api.Names{Hosts: map[string][]netip.Addr{"shop": {netip.MustParseAddr("10.0.0.1")}}},
	})
	wantError(t, err, nil)
	t.Cleanup(func() { host.Close() })
	// The timeout allows for a first SYN to the MAC address that the shop had before its restart.
	web := http.Client{Transport: &http.Transport{DialContext: host.Net().DialContext}, Timeout: 10 * time.Second}
	return func() error {
		response, err := web.Get("http://shop/")
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}
