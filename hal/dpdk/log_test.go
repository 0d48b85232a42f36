//go:build dpdk && cgo && linux

package dpdk

import (
	"io"
	"log/slog"
	"testing"
)

// An event loop reads the complaints through Info, and waits for the reader of the pipe when it closes a
// port. So neither may wait for Config.Log.
func TestBlockedLoggerLeavesComplaintsReadable(t *testing.T) {
	r, w := io.Pipe()
	defer r.Close()
	var l logPipe
	l.addLogger(slog.New(slog.NewTextHandler(w, nil)))
	l.add(4, "keep-alive timeout")
	if _, err := r.Read(make([]byte, 1)); err != nil { // the logger now blocks on the rest of its line
		t.Fatal(err)
	}
	if got := l.recent(); got != "keep-alive timeout" {
		t.Errorf("the complaints are %q", got)
	}
}
