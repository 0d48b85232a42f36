package tcpflow

import (
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

type hostUnreachable struct{ stack.TransportError }

func (hostUnreachable) Kind() stack.TransportErrorKind {
	return stack.DestinationHostUnreachableTransportError
}

func TestPendingErrorsAreBounded(t *testing.T) {
	r := newRig(t, plenty)
	set := &r.server.set
	for round := range uint64(2) { // the second round finds room again
		for range maxPendingErrors + 5 {
			set.Error(stack.TransportEndpointID{}, 0, hostUnreachable{}, syscall.EHOSTUNREACH)
		}
		if got, want := set.st.Stats().DroppedPackets.Value(), 5*(round+1); got != want {
			t.Errorf("%d errors were dropped, want %d", got, want)
		}
		r.pass(time.Millisecond)
	}
}

func TestUnusedReopenedEntryIsForgotten(t *testing.T) {
	var r reopened
	var other bridge.FlowKey
	r.add(other.WithLocalPort(1), 1)
	for range maxReopened {
		r.take(&other)
	}
	if r.nonEmpty.Load() {
		t.Error("every handshake still takes the lock")
	}
}

func TestReopenedEntriesAreBounded(t *testing.T) {
	var r reopened
	var key bridge.FlowKey
	for port := range uint16(maxReopened + 1) {
		r.add(key.WithLocalPort(port), 1)
	}
	if len(r.next) > maxReopened {
		t.Errorf("%d entries are kept", len(r.next))
	}
}
