package server

import (
	"log/slog"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/served"
)

// newTestLoop returns a loop whose batch nobody submits.
func newTestLoop(t *testing.T) *loop {
	lib := api.New(api.NewMemory(), api.Config{})
	t.Cleanup(func() { lib.Exit() })
	l := newLoop(&service{handler: (*Conn).Write, maxRequestBytes: 1 << 20, log: warnings{logger: slog.New(slog.DiscardHandler)}}, lib, 1<<20)
	l.counters = new(served.Counters)
	l.watchdog.start(func() {})
	t.Cleanup(l.watchdog.stop)
	return l
}

// addTestConn adds an open connection that has no queue.
func (l *loop) addTestConn() *Conn {
	c := l.add(new(listener), 0, netip.AddrPort{}, netip.AddrPort{})
	c.phase = serving
	return c
}

func popped(text string) *api.Completion {
	return &api.Completion{Op: api.OpPop, SGA: api.SGAOf([]byte(text))}
}

// A step of the sweep visits only a part of the connections.
func TestSweepProceedsInSteps(t *testing.T) {
	l := newTestLoop(t)
	for range 3 * connsPerStep {
		l.addTestConn().idleSweeps = idleSweeps
	}
	for step := 1; step <= 3; step++ {
		l.idleSweep.step(l.lib, l.conns)
		if len(l.batch) != step*connsPerStep {
			t.Fatalf("%d connections are closed after step %d", len(l.batch), step)
		}
	}
}

// A response could move the buffer that the push has borrowed.
func TestNoResponseIsWrittenDuringAPush(t *testing.T) {
	c := newTestLoop(t).addTestConn()
	c.handle(popped("a"))
	c.handle(popped("b"))
	if got := string(c.out.first.bytes()); got != "a" {
		t.Errorf("the output is %q during the first push", got)
	}
	c.handle(&api.Completion{Op: api.OpPush, N: 1})
	if got := string(c.pushed[0]); got != "b" {
		t.Errorf("the second push has %q", got)
	}
}

func TestFailedAccept(t *testing.T) {
	l, ln := newTestLoop(t), &listener{pending: 2}
	var log strings.Builder
	l.service.log.logger = slog.New(slog.NewTextHandler(&log, nil))
	l.handleListener(ln, &api.Completion{Op: api.OpAccept, Err: syscall.EMFILE})
	if l.isStopping || ln.pending != 2 || len(l.batch) != 1 || l.batch[0].Op != api.OpTimer {
		t.Errorf("after EMFILE, %d operations are pending, and the batch is %+v", ln.pending, l.batch)
	}
	if !strings.Contains(log.String(), syscall.EMFILE.Error()) {
		t.Errorf("after EMFILE, the log is %q", &log)
	}
	l.handleListener(ln, &api.Completion{Op: api.OpAccept, Err: syscall.ENETDOWN})
	if l.err != syscall.ENETDOWN {
		t.Errorf("after the failure of the last device, the loop's error is %v", l.err)
	}
}

func TestPipelinedRequestsTakeTurns(t *testing.T) {
	l := newTestLoop(t)
	calls := 0
	l.service.handler = func(*Conn, []byte) (int, error) {
		calls++
		return 1, nil
	}
	c := l.addTestConn()
	c.handle(popped(strings.Repeat("x", 3*requestsPerTurn)))
	for turn := 1; turn <= 3; turn++ {
		if calls != turn*requestsPerTurn {
			t.Fatalf("%d requests were handled in %d turns", calls, turn)
		}
		l.resumeYielded()
	}
}
