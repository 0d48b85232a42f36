package debug_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/debug"
)

func openHost(t *testing.T, c ringtail.Config) *ringtail.Host {
	c.HAL, c.Addrs, c.NoAddressCheck = "loopback:"+t.Name(), []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}, true
	host, err := ringtail.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { host.Close() })
	return host
}

// answerOf returns the status, the type and the body of the response to a request.
func answerOf(t *testing.T, network, address, method, path string) string {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial(network, address) }
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	request, _ := http.NewRequest(method, "http://localhost"+path, strings.NewReader("drop=1%"))
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return response.Status + " " + response.Header.Get("Content-Type") + " " + string(body)
}

func TestServe(t *testing.T) {
	for _, c := range []struct{ network, faults, dump, change string }{
		{"unix", "", "pcapng", "409 Conflict"},
		{"unix", "off", "pcapng", `"faults":"drop=1%"`},
		{"tcp", "off", "text/plain", "405 Method Not Allowed"},
	} {
		address := filepath.Join(t.TempDir(), "s")
		if c.network == "tcp" {
			free := httptest.NewServer(nil)
			address = free.Listener.Addr().String()
			free.Close()
		}
		stop, err := debug.Serve(openHost(t, ringtail.Config{Name: "shop", Faults: c.faults}), address)
		if err != nil {
			t.Fatal(err)
		}
		for request, want := range map[string]string{"GET /": "host shop", "GET /metrics": "ringtail_sockets 0", "HEAD /dump": c.dump, "PUT /faults": c.change} {
			method, path, _ := strings.Cut(request, " ")
			if got := answerOf(t, c.network, address, method, path); !strings.Contains(got, want) {
				t.Errorf("%+v: %s: got %.200q, want %q", c, request, got, want)
			}
		}
		for range 2 {
			if err := stop(); err != nil {
				t.Error(err)
			}
		}
		if _, err := os.Stat(address); err == nil {
			t.Error("the socket outlives the server")
		}
	}
}

func TestServeChecksTheAddress(t *testing.T) {
	host := openHost(t, ringtail.Config{})
	if stop, err := debug.Serve(host, ""); err != nil || stop() != nil {
		t.Errorf("without an address: %v", err)
	}
	for _, address := range []string{"true", ":6060"} {
		if stop, err := debug.Serve(host, address); err == nil {
			t.Errorf("%q is served", address)
			stop()
		}
	}
}

func TestMetricsAddUpAllLibOSes(t *testing.T) {
	host := openHost(t, ringtail.Config{Cores: 2})
	want := func(lines ...string) {
		t.Helper()
		w := httptest.NewRecorder()
		debug.Metrics(host).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		for _, line := range lines {
			if !strings.Contains(w.Body.String(), "\nringtail_libos_"+line+"\n") {
				_, got, _ := strings.Cut(w.Body.String(), "# HELP ringtail_libos_")
				t.Errorf("no %q in\n%s", line, got)
			}
		}
	}
	other := host.NewLibOS()
	for _, lib := range []*api.LibOS{host.LibOS(), host.LibOS().PerCore()[0], other} {
		qd, _ := lib.Socket(api.TCP)
		for _, d := range []time.Duration{time.Hour, time.Hour, 0, 0, 0} {
			lib.Timer(qd, d)
		}
		for range 4 {
			defer lib.Alloc(1).Free()
		}
	}
	twice := other.Alloc(1)
	twice.Free()
	twice.Free()
	want("queues 3", "pending 6", "unclaimed 9", "sgas 12", "misused_total 1", "refused_total 0")
	other.Exit()
	other.Exit()
	want("queues 2", "misused_total 1")
}
