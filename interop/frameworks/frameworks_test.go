package frameworks_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// The first response header of fasthttp starts a goroutine that updates the date for ever. It has to
// start outside synctest.Test, which fails if one of its goroutines remains.
func init() { new(fasthttp.ResponseHeader).Header() }

// awaitWorkerPool waits for a goroutine of fasthttp that sleeps for up to ten seconds after Shutdown.
func awaitWorkerPool() { time.Sleep(10 * time.Second) }

func TestChi(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := chi.NewRouter()
		router.Post("/echo", func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				t.Error(err)
			}
			ip, _, _ := net.SplitHostPort(r.RemoteAddr)
			fmt.Fprintf(w, "%s %s", ip, body)
		})
		server := &http.Server{Handler: router}
		checkServer(t, server.Serve, func() error { return server.Shutdown(t.Context()) })
	})
}

func TestFasthttp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(awaitWorkerPool)
		server := &fasthttp.Server{Handler: func(c *fasthttp.RequestCtx) {
			fmt.Fprintf(c, "%s %s", c.RemoteIP(), c.PostBody())
		}}
		checkServer(t, server.Serve, server.Shutdown)
	})
}

func TestFiber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(awaitWorkerPool)
		app := fiber.New()
		app.Post("/echo", func(c fiber.Ctx) error {
			return c.SendString(c.IP() + " " + string(c.Body()))
		})
		serve := func(ln net.Listener) error {
			return app.Listener(ln, fiber.ListenConfig{DisableStartupMessage: true})
		}
		checkServer(t, serve, app.Shutdown)
	})
}

// checkServer sends requests to a server over a lossy link, and shuts the server down while the
// client's connection is idle. The rig then checks that no socket is left open.
func checkServer(t *testing.T, serve func(net.Listener) error, shutdown func() error) {
	cfg := ringtail.Config{HAL: "loopback:" + t.Name()}
	server := rig.Open(t, cfg, "10.0.0.1/24")
	cfg.Faults = "drop=5%,reorder=1%,dup=1%,delay=1ms,rate=1gbit"
	client := rig.Open(t, cfg, "10.0.0.2/24")
	ln, err := server.Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- serve(ln) }()

	web := &http.Client{Transport: &http.Transport{DialContext: client.Dial}}
	for _, words := range []int{0, 1, 200_000, 1} {
		body := strings.Repeat("hello", words)
		got, err := post(web, "http://10.0.0.1/echo", body)
		if err != nil || got != client.IP+" "+body {
			t.Errorf("%d bytes: got %d bytes, %.30q, %v; want the client's address and the same bytes", len(body), len(got), got, err)
		}
	}
	if server.Host.Stats().TCP.Retransmits == 0 {
		t.Error("the server has retransmitted nothing, so the link was not lossy")
	}

	if err := shutdown(); err != nil {
		t.Error("shutting down:", err)
	}
	if err := <-served; err != nil && err != http.ErrServerClosed {
		t.Error("serving:", err)
	}
}

func post(web *http.Client, url, body string) (string, error) {
	resp, err := web.Post(url, "text/plain", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	return string(got), err
}
