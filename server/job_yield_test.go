package server

import (
	"context"
	"io"
	"testing"
	"time"
)

func TestWhenALoopYieldsToAJob(t *testing.T) {
	realTime, virtualTime := time.Now(), time.Unix(1, 0)
	for _, test := range []struct {
		name         string
		now          time.Time
		procs, loops int
		phase        phase
		want         bool
	}{
		{"one P", realTime, 1, 1, serving, true},
		{"a loop on each P", realTime, 4, 4, serving, true},
		{"the last response", realTime, 1, 1, ending, true},
		{"a spare P", realTime, 2, 1, serving, false},
		{"a handshake", realTime, 1, 1, handshaking, false},
		{"a simulation", virtualTime, 1, 1, serving, false},
	} {
		var y jobYield
		y.init(test.now, test.procs, test.loops)
		y.noteReady(test.phase)
		if y.isDue != test.want {
			t.Errorf("%s: got %v, want %v", test.name, y.isDue, test.want)
		}
		y.yield()
		if y.isDue {
			t.Errorf("%s: the loop yields again, although no further job is ready", test.name)
		}
	}
}

func TestStartAndWriteOfAJobAskForAYield(t *testing.T) {
	l := newTestLoop(t)
	l.values = t.Context()
	l.jobYield.isEnabled = true
	l.service.handler = func(c *Conn, in []byte) (int, error) {
		c.Go(func(_ context.Context, w io.Writer) error {
			_, err := w.Write(in)
			return err
		})
		return len(in), nil
	}
	l.addTestConn().handle(popped("a"))
	if !l.jobYield.isDue {
		t.Error("no yield follows the start")
	}
	l.jobYield.yield()
	for l.jobs > 0 {
		l.mailbox.wait()
	}
	if !l.jobYield.isDue {
		t.Error("no yield follows the write")
	}
}
