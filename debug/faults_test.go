package debug_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func openWithFaults(t *testing.T, addr, faults string, cores int) *ringtail.Host {
	h, err := ringtail.Open(ringtail.Config{HAL: "loopback:" + t.Name(), Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}, Faults: faults, Cores: cores})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	return h
}

func TestFaults(t *testing.T) {
	host := openWithFaults(t, "10.0.0.1/24", "off", 1)
	mux := http.NewServeMux()
	mux.Handle("/", debug.Handler(host))
	mux.Handle("/faults", debug.Faults(host))
	mux.Handle("/fixed", debug.Faults(openWithFaults(t, "10.0.0.2/24", "", 1)))

	overTCP := httptest.NewServer(mux)
	defer overTCP.Close()
	path := testenv.SocketPath(t)
	ln, err := debug.Listen("unix:" + path)
	if err != nil {
		t.Fatal(err)
	}
	overUnix := &http.Server{Handler: mux}
	go overUnix.Serve(ln)
	defer overUnix.Close()
	addresses := map[string]string{"unix": path, "tcp": overTCP.Listener.Addr().String()}

	for _, c := range []struct {
		network, method, path, body string
		status                      int
		says, faults                string
	}{
		{"unix", "GET", "/faults", "", 200, `{"faults":"off","changeable":true}`, "off"},
		{"unix", "PUT", "/faults", "delay=40ms, drop=0.05\n", 200, `"drop=5%,delay=40ms"`, "drop=5%,delay=40ms"},
		{"unix", "POST", "/faults", "dup=1%", 200, `"dup=1%"`, "dup=1%"},
		{"unix", "GET", "/", "", 200, ": dup=1%\n", "dup=1%"},
		{"unix", "GET", "/faults", "off", 200, `"dup=1%"`, "dup=1%"},
		{"unix", "PUT", "/faults", "drop=2", 400, "0% to 100%", "dup=1%"},
		{"unix", "PUT", "/faults", "", 400, "empty", "dup=1%"},
		{"unix", "PUT", "/faults", "off" + strings.Repeat(" ", 5000), 400, "too large", "dup=1%"},
		{"unix", "DELETE", "/faults", "", 405, "", "dup=1%"},
		{"unix", "PUT", "/other/faults", "off", 405, "", "dup=1%"}, // debug.Handler changes nothing
		{"tcp", "POST", "/faults", "off", 403, "Unix socket", "dup=1%"},
		{"unix", "PUT", "/faults", "off", 200, `"off"`, "off"},
		{"unix", "GET", "/fixed", "", 200, `{"faults":"off","changeable":false}`, "off"},
		{"unix", "PUT", "/fixed", "drop=1%", 409, "--faults off", "off"},
	} {
		transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial(c.network, addresses[c.network])
		}}
		r, _ := http.NewRequest(c.method, "http://localhost"+c.path, strings.NewReader(c.body))
		resp, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		text, faults := string(body), host.Stats().Interfaces[0].Faults
		if resp.StatusCode != c.status || !strings.Contains(text, c.says) || faults != c.faults {
			t.Errorf("%s %s %.20q over %s: %s %q, and the faults are %q", c.method, c.path, c.body, c.network, resp.Status, text, faults)
		}
	}
}

// A sleeping host delivers its delayed frames as soon as the delay is removed, on every core.
func TestSetFaultsWakesHost(t *testing.T) {
	for _, cores := range []int{1, 4} {
		t.Run(fmt.Sprint(cores), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				server, client := openWithFaults(t, "10.0.0.1/24", "off", cores), openWithFaults(t, "10.0.0.2/24", "", 1)
				ln, err := server.Net().ListenPacket("udp", ":9")
				check(err)
				const senders, moment = 32, 10 * time.Millisecond
				sendAll := func() {
					for range senders {
						c, err := client.Net().Dial("udp", "10.0.0.1:9")
						check(err)
						c.Write([]byte("x"))
						synctest.Wait()
					}
				}
				countArrivals := func() (n int) {
					for ln.SetDeadline(time.Now().Add(moment)); ; n++ {
						if _, _, err := ln.ReadFrom(make([]byte, 1)); err != nil {
							return n
						}
					}
				}
				sendAll()
				before := countArrivals()
				check(server.SetFaults("delay=1h"))
				sendAll()
				delayed := countArrivals()
				time.Sleep(moment)
				check(server.SetFaults("off"))
				time.Sleep(moment)
				received := server.Stats().UDP.In
				if after := countArrivals(); before != senders || delayed != 0 || after != senders || received != 2*senders {
					t.Errorf("datagrams: %d before the delay, %d with it, %d after it; the host has received %d", before, delayed, after, received)
				}
				server.Close()
				if err := server.SetFaults("off"); !errors.Is(err, net.ErrClosed) {
					t.Errorf("a closed host: %v", err)
				}
			})
		})
	}
}
