package runner

import (
	"cmp"
	"io"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// An errorWatch finds the first error of a child's test. That is the last message that the test has logged before it
// counted as failed, because T.Error logs first and fails afterwards.
//
// Package testing does not show a test its own log. With -v it prints each line at once, so the watch replaces the
// writer of those lines, which is a private field.
type errorWatch struct {
	t      *testing.T
	output io.Writer
	failed *bool // the field of t; T.Failed would wait for the lock that the writer's caller holds

	mu       sync.Mutex // guards the following fields
	last     string     // the first line of the last message before the failure
	reported bool
}

// watch is the watch of the test that runs, or nil.
var watch *errorWatch

// unknownError stands for the first error if a later Go has other private fields.
const unknownError = "the test has failed; to tell its errors apart, this version of Go needs a newer Ringtail"

// NoMessage stands for the first error of a test that has logged nothing.
const NoMessage = "the test has failed without a message"

// WatchErrors makes a child of [Shrink] or [Survey] report the first error of t. Call it outside of the world.
func WatchErrors(t *testing.T) {
	needed := reportsFailure || inSurvey()
	if !needed || watch != nil && watch.t == t {
		return
	}
	w := &errorWatch{t: t, last: unknownError}
	output, failed := privateField[io.Writer](t, "chatty", "w"), privateField[bool](t, "failed")
	if output != nil && failed != nil {
		w.output, w.failed, w.last = *output, failed, ""
		*output = w
	}
	watch = w
	t.Cleanup(NoteFailure)
	// The overlay adds this method for the panics of subtests.
	if hook, ok := any(new(testing.M)).(interface{ RingtailBeforePanic(func()) }); ok {
		hook.RingtailBeforePanic(NotePanic)
	}
}

// privateField returns the address of a nested field of t, or nil if t has no such field of type F.
func privateField[F any](t *testing.T, names ...string) *F {
	v := reflect.ValueOf(t)
	for _, name := range names {
		if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
			return nil
		}
		v = v.FieldByName(name)
	}
	if !v.IsValid() {
		return nil
	}
	field, _ := reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface().(*F)
	return field
}

// loggedLine matches the first line of a message as package testing prints it. Further lines are indented more.
var loggedLine = regexp.MustCompile(`^ {4}\S+\.go:\d+: `)

// Write receives one line of the test's log.
func (w *errorWatch) Write(line []byte) (int, error) {
	if !w.hasFailed() && loggedLine.Match(line) {
		w.mu.Lock()
		w.last = strings.TrimSpace(string(line))
		w.mu.Unlock()
	}
	return w.output.Write(line)
}

// hasFailed is hidden from the race detector, because a subtest logs without the lock of its parent.
//
//go:norace
func (w *errorWatch) hasFailed() bool { return *w.failed }

// NoteFailure reports the first error to the parent if the test has failed. Call it whenever all goroutines wait, so
// that a later crash does not take the error's place.
func NoteFailure() { watch.report(false) }

// NotePanic is NoteFailure for a goroutine that is panicking. Package testing will fail the test because of the
// panic, and no message of the log stands for that failure.
func NotePanic() { watch.report(true) }

func (w *errorWatch) report(isLast bool) {
	if w == nil {
		return
	}
	failed := w.t.Failed() // it may log a data race, so it comes before the lock
	w.mu.Lock()
	defer w.mu.Unlock()
	if failed && !w.reported {
		FailSeed(cmp.Or(w.last, NoMessage))
	}
	w.reported = w.reported || failed || isLast
}
