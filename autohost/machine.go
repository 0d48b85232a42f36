package autohost

import (
	"context"
	"runtime/pprof"
	"sync/atomic"
)

// machineGoroutines are the goroutines for which package net still uses the machine's network: those that open and close the
// device or open a listener of the host, and all that they start. Drivers need that network, as WireGuard does for its UDP
// socket, and the sockets that these goroutines create keep working during the exit. Profiler labels mark
// these goroutines, because labels are the only state that a new goroutine inherits.
type machineGoroutines struct {
	overlay  hooks
	labelled context.Context
	identity atomic.Value // of the labels, as the overlay reports it
}

func newMachineGoroutines(overlay hooks) *machineGoroutines {
	return &machineGoroutines{overlay: overlay, labelled: pprof.WithLabels(context.Background(), pprof.Labels("ringtail", "host"))}
}

// run calls f in a new such goroutine, and waits for it.
func (m *machineGoroutines) run(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		pprof.SetGoroutineLabels(m.labelled)
		m.identity.Store(m.overlay.RingtailLabels())
		f()
	}()
	<-done
}

// hasCaller reports whether the calling goroutine is one of them.
func (m *machineGoroutines) hasCaller() bool { return m.identity.Load() == m.overlay.RingtailLabels() }
