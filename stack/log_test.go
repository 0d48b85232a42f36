package stack

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	gvisor "gvisor.dev/gvisor/pkg/log"
)

func TestGVisorLogsToTheHost(t *testing.T) {
	var buf bytes.Buffer
	h, err := New(Config{Logger: slog.New(slog.NewTextHandler(&buf, nil))})
	if err != nil {
		t.Fatal(err)
	}
	gvisor.Warningf("port %d is in use", 7)
	gvisor.Warningf("port %d is in use", 8)
	h.Close()
	if got := buf.String(); !strings.Contains(got, "level=WARN") || !strings.Contains(got, "gvisor: port 7 is in use") {
		t.Errorf("logged %q", got)
	}
	if got := buf.String(); strings.Contains(got, "port 8") {
		t.Errorf("the warning is repeated at once: %q", got)
	}
}

// The handler must not run outside its bubble, where a send on lines would end the process.
func TestGVisorLogsFromOutsideTheBubble(t *testing.T) {
	opened := make(chan struct{})
	logged := make(chan struct{})
	go func() {
		<-opened
		gvisor.Warningf("from outside")
		close(logged)
	}()
	synctest.Test(t, func(t *testing.T) {
		var h *Host
		output := hostWriter{&h, make(chan string, 1)}
		h = must(New(Config{Logger: slog.New(slog.NewTextHandler(output, nil))}))
		close(opened)
		<-logged
		h.Close()
		if line := <-output.lines; !strings.Contains(line, "from outside") {
			t.Errorf("the host logs %q", line)
		}
	})
}

func TestSimulatedHostLogsAfterItsTurns(t *testing.T) {
	var h *Host
	output := hostWriter{&h, make(chan string, 1)}
	h = newWorld(t, 1).open(Config{Logger: slog.New(slog.NewTextHandler(output, nil))}, Interface{})
	h.AfterFunc(0, func() { h.own.cfg.Logger.Warn("in a turn") })
	h.Drive()
	if len(output.lines) != 1 {
		t.Error("Drive has not written the record")
	}
}
