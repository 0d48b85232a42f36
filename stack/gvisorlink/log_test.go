package gvisorlink

import (
	"bufio"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal/loopback"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A stack calls Attach with a lock held.
func TestAttachDoesNotWaitForTheLog(t *testing.T) {
	dev, _ := cable(t, loopback.Config{})
	r, w := io.Pipe()
	link, err := New(dev, Options{Logger: slog.New(slog.NewTextHandler(w, nil))})
	if err != nil {
		t.Fatal(err)
	}
	link.Close()
	link.Attach(struct{ stack.NetworkDispatcher }{})
	line, err := bufio.NewReader(r).ReadString('\n')
	if !strings.Contains(line, "a link that was closed") {
		t.Errorf("the log has %q, %v", line, err)
	}
}
