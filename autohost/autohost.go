// Package autohost runs package net on the host that the RINGTAIL_ variables of the environment describe. It has no API, and
// programs do not import it themselves: the commands "ringtail build" and "ringtail run" add the import, together with
// the overlay of the standard library that it needs.
//
//	ringtail build -o /tmp/server .
//	RINGTAIL_HAL='tap:rt0?host=10.77.0.1/24' RINGTAIL_ADDR=10.77.0.2/24 /tmp/server
//
// Without RINGTAIL_HAL, or with the value "kernel:", the package does nothing. docs/guides/build.md describes how such a
// program behaves.
package autohost

import (
	"context"
	"net"
	"os"
	"runtime/pprof"
	"sync/atomic"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/plainnet"
)

// hooks are the methods that the overlay of "ringtail build" adds to net.Resolver.
type hooks interface {
	RingtailAtExit(func())
	RingtailLabels() any
}

func init() {
	if spec := os.Getenv(ringtail.EnvName("hal")); spec == "" || spec == "kernel:" {
		return
	}
	overlay, ok := any(net.DefaultResolver).(hooks)
	if !ok {
		panic(`ringtail: package autohost works only in a program that "ringtail build" has compiled`)
	}
	p := newProgram(overlay)
	plainnet.Install(func() *plainnet.Host {
		if p.machine.hasCaller() {
			return nil
		}
		return &p.sockets
	})
}

// machineGoroutines are the goroutines for which package net stays the machine's: the one that opens the device, and all that it
// starts. A driver may need the machine's network, as WireGuard does. Profiler labels mark these goroutines, because labels
// are the only state that a goroutine inherits.
type machineGoroutines struct {
	overlay hooks
	labels  atomic.Value
}

// run calls f in the first of these goroutines, and waits for it.
func (m *machineGoroutines) run(f func()) {
	done := make(chan struct{})
	go pprof.Do(context.Background(), pprof.Labels("ringtail", "host"), func(context.Context) {
		defer close(done)
		m.labels.Store(m.overlay.RingtailLabels())
		f()
	})
	<-done
}

// hasCaller reports whether the calling goroutine is one of them.
func (m *machineGoroutines) hasCaller() bool { return m.labels.Load() == m.overlay.RingtailLabels() }
