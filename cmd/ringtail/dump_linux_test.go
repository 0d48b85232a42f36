package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestDumpEndsWithoutReader(t *testing.T) {
	for name, flags := range map[string]string{"duration": "--duration 1ms", "interrupt": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			socket, fifo := testenv.SocketPath(t), filepath.Join(t.TempDir(), "fifo")
			background(t, nil, "serve", "--hal", newWire(), "--addr", "10.0.0.1/24", "--debug", socket)
			if err := syscall.Mkfifo(fifo, 0o600); err != nil {
				t.Fatal(err)
			}
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var log buffer
			code := make(chan int, 1)
			go func() {
				code <- run(ctx, strings.Fields("dump -U -vv -w "+fifo+" --host "+socket+" "+flags), console{out: io.Discard, err: &log, getenv: noEnv})
			}()
			testenv.WaitUntil(t, "the wait for a reader", func() bool { return strings.Contains(log.String(), "for a reader") })
			if flags == "" {
				interrupt()
			}
			testenv.WaitUntil(t, "the end of dump", func() bool { return len(code) > 0 })
			if code := <-code; code != 0 || !strings.Contains(log.String(), "nothing is reading") {
				t.Errorf("exit code %d: %s", code, log.String())
			}
			if _, err := os.ReadFile(fifo); err != nil { // this ends the goroutine that dump has left
				t.Error(err)
			}
		})
	}
}
