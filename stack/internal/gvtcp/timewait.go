package gvtcp

import (
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/workaround"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// EndTimeWait ends a connection that is in TIME-WAIT and has used timestamps, so that a dial can
// reuse its addresses. It reports whether it has ended the connection. gVisor itself reuses
// TIME-WAIT only for ephemeral ports.
func EndTimeWait(ep *tcp.Endpoint) bool {
	if ep.EndpointState() != tcp.StateTimeWait {
		return false
	}
	old := workaround.TimeWaitOf(ep)
	timer, ok := old.Timer.(*timers.Timer)
	return ok && old.HasTimestamps && timer.Reopen(true)
}
