package process

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// These tests call the hooks as the runtime does. The tests of goroutines inside a process need the
// overlay, and are in internal/tests/overlay.

func TestProcessIDsAreDistinctAndNotReal(t *testing.T) {
	const maxLinuxPID = 1 << 22
	first, second := New(Config{}).hooks.PID, New(Config{Number: 1}).hooks.PID
	if first <= maxLinuxPID || second <= first {
		t.Errorf("the process IDs are %d and %d", first, second)
	}
}

func TestEachProcessHasItsOwnLocals(t *testing.T) {
	created := 0
	create := func() any {
		created++
		return created
	}
	a, b := New(Config{}).hooks.Local, New(Config{}).hooks.Local
	got := fmt.Sprint(a("mux", create), a("mux", create), a("flags", create), b("mux", create))
	if want := "1 1 2 3"; got != want {
		t.Errorf("got the values %s, want %s", got, want)
	}
}

func TestKillEndsAProcessOnce(t *testing.T) {
	p := New(Config{Ended: func(error) { t.Error("Kill called Ended") }})
	if !p.Kill() || !p.hooks.Dead {
		t.Error("the first Kill did not end the process")
	}
	if p.Kill() {
		t.Error("the second Kill found the process alive")
	}
}

func TestProcessReportsHowItEnded(t *testing.T) {
	for want, end := range map[string]func(*hooks){
		"<nil>":                      func(h *hooks) { h.Exit(0) },
		"exit status 3\n\ngoroutine": func(h *hooks) { h.Exit(3) },
		"panic: broken\n\ngoroutine": func(h *hooks) { h.Panic("broken") },
	} {
		ended := make(chan error, 1)
		p := New(Config{Ended: func(err error) {
			ended <- err
			runtime.Goexit() // otherwise the goroutine would be frozen for ever
		}})
		go func() {
			defer close(ended)
			end(&p.hooks)
		}()
		err, reported := <-ended
		if !reported || !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("Ended was called: %t, with %v, want %q", reported, err, want)
		}
		if p.Kill() {
			t.Errorf("the process is alive after %q", want)
		}
	}
}

// The hooks return, so that the runtime ends the test binary as usual.
func TestProcessWithoutEndedCannotEndItself(t *testing.T) {
	p := New(Config{})
	p.hooks.Exit(1)
	p.hooks.Panic("broken")
	if !p.Kill() {
		t.Error("the process has ended")
	}
}
