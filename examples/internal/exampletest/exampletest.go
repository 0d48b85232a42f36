// Package exampletest tests the run function of an example, which opens its own host from flags.
// A wire in memory connects that host with the hosts of the test. To test code that takes a host as
// an argument, use package ringtailtest instead. Only load tests use a wire for that too, because its
// hosts cannot inject faults, and so need less than half of the CPU time.
//
//	wire := exampletest.NewWire(t)
//	wire.Start("10.0.0.1/24", run, "--listen", ":7") // returns when it listens
//	client := wire.Host("10.0.0.2/24")
//	conn, err := client.Net().Dial("tcp", "10.0.0.1:7")
//
// Start waits for the line of output that begins with "ready".
package exampletest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
)

// Run is the main function of an example. It runs until ctx ends, and args are the arguments
// of the command line.
type Run func(ctx context.Context, args []string, out io.Writer) error

// A Wire connects the hosts of one test.
type Wire struct {
	t    testing.TB
	name string
}

var wires atomic.Int64

// NewWire returns a wire without hosts.
func NewWire(t testing.TB) *Wire {
	return &Wire{t, fmt.Sprintf("loopback:example-%d-%d", os.Getpid(), wires.Add(1))}
}

// Flags returns the flags of an example for a host on the wire.
func (w *Wire) Flags(addr string) []string { return []string{"--hal", w.name, "--addr", addr} }

// Host opens a host on the wire, until the test ends.
func (w *Wire) Host(addr string) *ringtail.Host {
	w.t.Helper()
	return w.open(addr, ringtail.Config{})
}

// SplittingHost is like Host, but its TCP connections carry at most 36 bytes per segment, in both
// directions. Inside a synctest bubble it receives the segments one by one. So does its peer, if
// the host waits for a response after each write.
func (w *Wire) SplittingHost(addr string) *ringtail.Host {
	w.t.Helper()
	return w.open(addr, ringtail.Config{MTU: 88, Faults: "delay=50us,rate=1gbit"})
}

func (w *Wire) open(addr string, cfg ringtail.Config) *ringtail.Host {
	w.t.Helper()
	cfg.HAL = w.name
	cfg.Addrs = []netip.Prefix{netip.MustParsePrefix(addr)}
	h, err := ringtail.Open(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { h.Close() })
	if err := h.Ready(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	return h
}

// Start runs an example, and returns when it is ready. stop cancels the example's context, as a
// signal does; the end of the test does so, too. The test fails if the example then returns an error.
func (w *Wire) Start(addr string, run Run, args ...string) (stop func()) {
	w.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	out, in := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := run(ctx, append(w.Flags(addr), args...), in)
		in.CloseWithError(io.EOF)
		done <- err
	}()
	w.t.Cleanup(func() {
		stop()
		select {
		case err := <-done:
			if err != nil {
				w.t.Errorf("the example ended with: %v", err)
			}
		case <-time.After(Patience):
			w.t.Error("the example does not end")
		}
	})
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "ready") {
			go io.Copy(io.Discard, out)
			return stop
		}
	}
	w.t.Fatalf("the example ended before it was ready: %v", lines.Err())
	return nil
}

// Patience is how long a test waits before it fails. It only ends a test that hangs.
const Patience = 2 * time.Minute
