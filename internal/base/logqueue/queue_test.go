package logqueue

import (
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// An output collects the lines of a log. Its Write blocks until released is closed.
type output struct {
	released chan struct{}
	lines    []string
}

func newOutput() *output { return &output{released: make(chan struct{})} }

func (o *output) Write(line []byte) (int, error) {
	<-o.released
	o.lines = append(o.lines, strings.TrimSpace(string(line)))
	return len(line), nil
}

// logger returns a logger whose lines show the time since this call.
func (o *output) logger() *slog.Logger {
	start := time.Now()
	relativeTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Duration(a.Key, a.Value.Time().Sub(start))
		}
		return a
	}
	return slog.New(slog.NewTextHandler(o, &slog.HandlerOptions{ReplaceAttr: relativeTime}))
}

func (o *output) expect(t *testing.T, want ...string) {
	t.Helper()
	if len(o.lines) != len(want) {
		t.Fatalf("the log has %d lines, want %d", len(o.lines), len(want))
	}
	for i, line := range o.lines {
		if line != want[i] {
			t.Fatalf("line %d is %q, want %q", i, line, want[i])
		}
	}
}

func TestFullQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := newOutput()
		log, queue := Wrap(out.logger())
		var want []string
		for n := range 1 + maxRecords { // the handler holds the first record
			log.With("host", "a").WithGroup("g").Info("kept", "n", n)
			want = append(want, fmt.Sprintf("time=0s level=INFO msg=kept host=a g.n=%d", n))
			synctest.Wait()
		}
		for n := range 3 {
			time.Sleep(time.Second)
			log.Debug("disabled")
			log.Info("dropped")
			log.WarnContext(Coalesced("conns"), "conns", "count", uint64(5), "n", n)
			log.WarnContext(Coalesced("memory"), "memory")
		}
		close(out.released)
		queue.Wait()
		log.Info("kept")
		log.WarnContext(Coalesced("conns"), "conns", "count", uint64(1))
		queue.Wait()
		out.expect(t, append(want,
			fmt.Sprintf("time=1s level=WARN msg=%q count=3", droppedMessage),
			"time=1s level=WARN msg=conns count=15 n=2",
			"time=1s level=WARN msg=memory",
			"time=3s level=INFO msg=kept",
			"time=3s level=WARN msg=conns count=1")...)
	})
}

func TestOnlyFlushGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := newOutput()
		log, queue := Wrap(out.logger())
		start := time.Now()
		time.AfterFunc(time.Hour, func() { close(out.released) })
		queue.Flush()
		log.Info("late")
		queue.Flush()
		if took := time.Since(start); took != time.Second {
			t.Errorf("Flush has waited for %v", took)
		}
		queue.Wait()
		out.expect(t, "time=0s level=INFO msg=late")
	})
}

func TestRecordsThatStartNoGoroutine(t *testing.T) {
	wrapPassive := func(log *slog.Logger) (*slog.Logger, *Queue) {
		log, queue := Wrap(log)
		return Passive(log), queue
	}
	for _, wrap := range []func(*slog.Logger) (*slog.Logger, *Queue){WrapManual, wrapPassive} {
		synctest.Test(t, func(t *testing.T) {
			out := newOutput()
			close(out.released)
			log, queue := wrap(out.logger())
			log.Info("queued")
			synctest.Wait()
			out.expect(t)
			queue.Flush()
			out.expect(t, "time=0s level=INFO msg=queued")
		})
	}
}

// A fatalOutput ends the goroutine that logs the message "fatal", as t.Fatal does.
type fatalOutput struct{ messages []string }

func (o *fatalOutput) Write(line []byte) (int, error) {
	_, message, _ := strings.Cut(strings.TrimSpace(string(line)), "msg=")
	o.messages = append(o.messages, message)
	if message == "fatal" {
		runtime.Goexit()
	}
	return len(line), nil
}

func TestHandlerEndsItsGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out fatalOutput
		log, queue := Wrap(slog.New(slog.NewTextHandler(&out, nil)))
		want := []string{"fatal", "later", "fatal"}
		for _, message := range want {
			log.Info(message)
		}
		queue.Wait()
		if !slices.Equal(out.messages, want) {
			t.Errorf("the log has %q, want %q", out.messages, want)
		}
	})
}

func TestHandlerEndsTheCallerOfAManualQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out fatalOutput
		log, queue := WrapManual(slog.New(slog.NewTextHandler(&out, nil)))
		log.Info("fatal")
		log.Info("later")
		go queue.Flush()
		synctest.Wait()
		if want := []string{"fatal"}; !slices.Equal(out.messages, want) {
			t.Errorf("after Flush the log has %q, want %q", out.messages, want)
		}
		queue.Wait()
		if want := []string{"fatal", "later"}; !slices.Equal(out.messages, want) {
			t.Errorf("after Wait the log has %q, want %q", out.messages, want)
		}
	})
}

func TestLoggersThatNeedNoQueue(t *testing.T) {
	queued, _ := Wrap(newOutput().logger())
	for i, log := range []*slog.Logger{nil, slog.New(slog.DiscardHandler), queued, queued.With("host", "a")} {
		if got, queue := Wrap(log); got != log || queue != nil {
			t.Errorf("logger %d was wrapped", i)
		}
	}
}
