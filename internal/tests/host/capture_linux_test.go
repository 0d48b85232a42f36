package host_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// unreadPipe returns the write end of a pipe, and a function that closes the read end.
func unreadPipe(t *testing.T) (w *os.File, closeReader func() error) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.Close() })
	return w, r.Close
}

func TestPcapSettingDoesNotWaitForAPipe(t *testing.T) {
	t.Parallel()
	pipe, closeReader := unreadPipe(t)
	defer closeReader()
	var warned atomic.Bool
	wire := "loopback:" + t.Name()
	h := orPanic(ringtail.Open(ringtail.Config{
		HAL:    wire,
		Addrs:  prefixes("10.0.0.1/24"),
		Pcap:   fmt.Sprint("/proc/self/fd/", pipe.Fd()),
		Logger: loggerOf("the capture has stopped", func(string) { warned.Store(true) }),
	}))
	client := orPanic(ringtail.Open(ringtail.Config{HAL: wire, Addrs: prefixes("10.0.0.2/24")}))
	defer client.Close()
	in, out := connect(t, listen(t, h), client)
	defer out.Close()
	const size = 20 << 20 // more than the capture buffers
	go out.Write(make([]byte, size))
	orPanic(io.CopyN(io.Discard, in, size))
	if err := h.Close(); !errors.Is(err, wrap.ErrBehind) || !warned.Load() {
		t.Errorf("Close has returned %v, and the host has warned: %v", err, warned.Load())
	}
}

func TestBlockedCaptureIsReported(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T, ringtail.Config, *pcapng.Writer) *ringtail.Host{
		"method": func(t *testing.T, cfg ringtail.Config, w *pcapng.Writer) *ringtail.Host {
			h := orPanic(ringtail.Open(cfg))
			orPanic(h.Capture(t.Context(), w, wrap.PcapOptions{}))
			return h
		},
		"wrapper": func(_ *testing.T, cfg ringtail.Config, w *pcapng.Writer) *ringtail.Host {
			cfg.Device = wrap.Pcap(cfg.Device, w, wrap.PcapOptions{})
			return orPanic(ringtail.Open(cfg))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pipe, closeReader := unreadPipe(t)
			var warned atomic.Bool
			wire := "loopback:" + t.Name()
			h := open(t, ringtail.Config{
				Device: orPanic(hal.Open(wire)),
				Addrs:  prefixes("10.0.0.1/24"),
				Logger: loggerOf("capture blocks", func(string) { warned.Store(true) }),
			}, pcapng.NewWriter(pipe, ""))
			defer h.Close()
			client := orPanic(ringtail.Open(ringtail.Config{HAL: wire, Addrs: prefixes("10.0.0.2/24")}))
			defer client.Close()
			defer closeReader() // the capture then fails, and the host continues
			in, out := connect(t, listen(t, h), client)
			go io.Copy(io.Discard, in)
			go out.Write(make([]byte, 8<<20))
			testenv.WaitUntil(t, "a warning", warned.Load)
		})
	}
}
