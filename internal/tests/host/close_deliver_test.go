package host_test

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
)

// A dialed peer is unreachable for 20 s. LibOS.Exit has no rule of its own.
func TestShutdownGraceExtendsClose(t *testing.T) {
	for name, stop := range map[string]func(*ringtail.Host) error{
		"Close": (*ringtail.Host).Close,
		"Exit":  func(h *ringtail.Host) error { return h.LibOS().Exit() },
	} {
		for grace, want := range map[time.Duration]error{0: os.ErrDeadlineExceeded, time.Minute: nil} {
			synctest.Test(t, func(t *testing.T) {
				h, peer := openPair(t, ringtail.Config{ShutdownGrace: grace, Faults: "off"})
				ln := orPanic(peer.Net().Listen("tcp", ":80"))
				c, far := orPanic(h.Net().Dial("tcp", "10.0.0.2:80")), orPanic(ln.Accept())
				h.SetFaults("drop=100%")
				defer time.AfterFunc(20*time.Second, func() { h.SetFaults("off") }).Stop()
				orPanic(c.Write([]byte("last words")))
				if err := stop(h); !errors.Is(err, want) {
					t.Fatalf("%s with a grace of %v returns %v", name, grace, err)
				}
				if want == nil && string(orPanic(io.ReadAll(far))) != "last words" {
					t.Errorf("%s has lost the data", name)
				}
			})
		}
	}
}

// Three clients have vanished, and two of them lack bytes.
func TestCloseLogsClientsThatLackBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		h, peer := openPair(t, ringtail.Config{Faults: "off", Cores: 2, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		ln := orPanic(h.Net().Listen("tcp", ":80"))
		var conns []io.Writer
		for range 3 {
			orPanic(peer.Net().Dial("tcp", "10.0.0.1:80"))
			conns = append(conns, orPanic(ln.Accept()))
		}
		h.SetFaults("drop=100%")
		for _, c := range conns[:2] {
			orPanic(c.Write([]byte("goodbye")))
		}
		if err := h.Close(); err != nil {
			t.Error(err)
		}
		if got := log.String(); strings.Count(got, "clients=") != 1 || !strings.Contains(got, "clients=2") {
			t.Errorf("the log has %q", got)
		}
	})
}
