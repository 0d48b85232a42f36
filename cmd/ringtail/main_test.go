package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A connection of net/http's server may outlive it by half a second, on purpose.
func TestMain(m *testing.M) {
	runIfDemoChild()
	demoLimit = 5 * time.Minute // tests of other packages may keep the processors busy
	testenv.SetParallel(16)
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}

// A result has the exit code and the output of a command line.
type result struct {
	code     int
	out, err string
}

// runWith runs a command line with standard input and environment.
func runWith(ctx context.Context, input string, env map[string]string, args ...string) result {
	var out, errOut buffer
	code := run(ctx, args, console{
		in: strings.NewReader(input), out: &out, err: &errOut, environ: slices.Collect(maps.Keys(env)),
		getenv: func(name string) (string, bool) { v, ok := env[name]; return v, ok },
	})
	return result{code, out.String(), errOut.String()}
}

func runLine(line string) result {
	return runWith(context.Background(), "", nil, strings.Fields(line)...)
}

// runInBubble runs a subtest in virtual time, where a busy machine cannot make a command time out.
func runInBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// A buffer can be read while it is written.
type buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

var wireNumber atomic.Int64

// newWire returns the spec of a new wire.
func newWire() string { return fmt.Sprintf("loopback:cli-%d-%d", os.Getpid(), wireNumber.Add(1)) }

// background starts a command line, and returns when it has printed "ready". It runs until
// the test ends, and must then exit with 0.
func background(t *testing.T, input io.Reader, args ...string) (out, errOut *buffer) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	out, errOut = &buffer{}, &buffer{}
	done := make(chan int, 1)
	go func() {
		done <- run(ctx, args, console{in: input, out: out, err: errOut, getenv: noEnv})
	}()
	t.Cleanup(func() {
		cancel()
		if code := <-done; code != 0 {
			t.Errorf("%v: exit code %d: %s", args, code, errOut)
		}
	})
	testenv.WaitUntil(t, "ready", func() bool { return strings.Contains(errOut.String(), "ready") })
	return out, errOut
}

func noEnv(string) (string, bool) { return "", false }
