package host_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/hal"
)

// An operator learns of a pause from the log, from ringtail ss and from the metrics.
func TestPauseOfTheDeviceIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, err := hal.Open("loopback:rain")
		if err != nil {
			t.Fatal(err)
		}
		dev := &pausingDevice{Device: inner}
		var log strings.Builder
		host, err := ringtail.Open(ringtail.Config{
			Device: dev, Addrs: prefixes("10.77.0.2/24"), Cores: 2, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		get := func(h http.Handler) string {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			return w.Body.String()
		}
		for _, isPaused := range []bool{true, true, false, false} {
			dev.isPaused.Store(isPaused)
			time.Sleep(time.Second)
			if text := get(debug.Handler(host)); strings.Contains(text, "receives nothing while it rains") != isPaused {
				t.Errorf("paused: %v, but ss shows\n%s", isPaused, text)
			}
			if text := get(debug.Metrics(host)); strings.Contains(text, `interface_up{interface="loopback:rain"} 0`) != isPaused {
				t.Errorf("paused: %v, but the metrics are\n%s", isPaused, text)
			}
			if ln, err := host.Net().Listen("tcp", ":7"); err == nil { // an idle host in a bubble runs no turns
				ln.Close()
			}
		}
		host.Close()
		for _, line := range []string{`ERROR msg="the host receives nothing while it rains"`, "the host receives again"} {
			if n := strings.Count(log.String(), line); n != 1 {
				t.Errorf("the log has %s %d times:\n%s", line, n, &log)
			}
		}
	})
}

type pausingDevice struct {
	hal.Device
	isPaused atomic.Bool
}

func (d *pausingDevice) Unwrap() hal.Device { return d.Device }

func (d *pausingDevice) Info() hal.Info {
	info := d.Device.Info()
	if d.isPaused.Load() {
		info.Paused = "it rains"
	}
	return info
}
