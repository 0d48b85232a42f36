package main

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/sim"
)

func TestService(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		w.SetRealism(3)
		server := w.NewHost("service", sim.HostConfig{
			Program: func(ctx context.Context, p *sim.Process) error {
				return serve(ctx, p.Net, slog.New(slog.NewTextHandler(p.Host.Log(), nil)))
			},
		})
		client := w.Host("client")
		client.Cable(0).Set(sim.Link{Faults: wrap.Faults{Delay: 20 * time.Millisecond, Drop: 0.02}})

		resp, err := client.HTTPClient().Get("http://service:8080/")
		if err != nil {
			w.T.Fatal(err)
		}
		defer resp.Body.Close()
		if body, err := io.ReadAll(resp.Body); err != nil || !strings.HasPrefix(string(body), "hello") {
			w.T.Errorf("the response is %q, %v", body, err)
		}
		if err := server.Terminate(30 * time.Second); err != nil { // cancels ctx, as SIGTERM does
			w.T.Error(err)
		}
	})
}
