package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// If a capture cannot be written any more, the command reports that at once and continues. Its exit
// code is 1.
func TestCaptureThatEnds(t *testing.T) {
	for name, open := range map[string]func(t *testing.T) string{
		"device without room": func(*testing.T) string { return "/dev/full" },
		"full disk":           func(t *testing.T) string { return filepath.Join(smallDisk(t), "x.pcapng") },
		"reader that leaves":  leavingReader,
	} {
		t.Run(name, func(t *testing.T) {
			file, wire := open(t), newWire()
			ctx, interrupt := context.WithCancel(context.Background())
			defer interrupt()
			var out, errOut buffer
			ended := make(chan int, 1)
			go func() {
				args := []string{"serve", "--hal", wire, "--addr", "10.0.0.1/24", "--pcap", file}
				ended <- run(ctx, args, console{out: &out, err: &errOut, getenv: noEnv})
			}()
			testenv.WaitUntil(t, "ready", func() bool { return strings.Contains(errOut.String(), "ready") })
			if got := runLine("ping 10.0.0.1 -c 10 -i 1ms -s 4000 --addr 10.0.0.2/24 --hal " + wire); got.code != 0 {
				t.Errorf("the host does not continue: %+v", got)
			}
			const report = "ringtail: the capture has stopped, and the host continues: "
			testenv.WaitUntil(t, "a report", func() bool { return strings.Contains(errOut.String(), report) })
			interrupt()
			if code := <-ended; code != 1 || strings.Count(errOut.String(), report) != 1 || !strings.Contains(errOut.String(), "ringtail: the capture is incomplete: ") {
				t.Errorf("exit code %d: %s", code, &errOut)
			}
		})
	}
}

// smallDisk mounts a file system with room for two pages.
func smallDisk(t *testing.T) string {
	testenv.Slow(t, "a mount") // a test that Need skips would leave it
	dir := t.TempDir()
	testenv.Need(t, "mount", syscall.Mount("ringtail-test", dir, "tmpfs", 0, "size=8k"))
	t.Cleanup(func() { // also if a failed test has left the file open
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// leavingReader returns a pipe whose reader closes it at once.
func leavingReader(t *testing.T) string {
	name := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	go func() {
		if f, err := os.Open(name); err == nil { // when the writer has opened it, too
			f.Close()
		}
	}()
	return name
}
