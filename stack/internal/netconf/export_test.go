package netconf

import "gvisor.dev/gvisor/pkg/tcpip/stack"

// The limits that the external tests check.
const (
	MaxAdvertised = maxAdvertised
	QuietStart    = quietStart
)

// Stack returns gVisor's stack.
func (m *Manager) Stack() *stack.Stack { return m.st }

// PaceRepeats makes a simulated host pace its repeated requests, as other hosts do.
func (m *Manager) PaceRepeats() { m.neighbors.resolutions.usesPacers = true }
