package plainnet

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
)

// warnings remembers what the user has been told.
type warnings struct {
	printed sync.Map // a set of warning values

	// These count the sockets of the kernel that were reported.
	bound, connected, refused atomic.Int32

	udpServers atomic.Int64 // counts those that the host has taken
}

// A warning is a format with one verb, and its argument.
type warning struct{ format, subject string }

// warn prints a warning on a real host, unless it has done so before. It reports whether it has
// printed the warning now.
func (h *Host) warn(format, subject string) bool {
	if h.Simulated() {
		return false
	}
	_, isOld := h.warnings.printed.Load(warning{format, subject}) // unlike a store, it takes no lock
	if !isOld {
		_, isOld = h.warnings.printed.LoadOrStore(warning{format, subject}, nil)
	}
	if !isOld {
		h.Machine.Warn(fmt.Errorf(format, subject))
	}
	return !isOld
}

// maxBypasses limits the warnings about sockets of the kernel, because a client may connect to
// any number of peers. Bound sockets are counted apart, so that connections cannot hide a listener.
const maxBypasses = 16

// reportBypass warns of a socket that uses the kernel's interfaces although package net runs on the
// host. address is the socket's peer if it has connected or sent, and otherwise its local address.
func (h *Host) reportBypass(protocol string, address netip.AddrPort, connected bool) {
	policy := h.policy()
	reported, relation := &h.warnings.bound, "on"
	isIntended := policy.keeps(address, netip.AddrPort{})
	if connected {
		reported, relation = &h.warnings.connected, "to"
		isIntended = policy.SharesAddrs || policy.keeps(netip.AddrPort{}, address)
	}
	if isIntended || reported.Load() >= maxBypasses || h.callerIsElsewhere() {
		return
	}
	const format = "the %s bypasses the host and uses the kernel's interfaces: it was created with " +
		"package syscall, inherited, or opened before Ringtail was initialized"
	h.warnOfSocket(reported, format, fmt.Sprintf("%s socket %s %v", protocol, relation, address))
}

// warnOfSocket is warn for the first maxBypasses sockets of a kind, which reported counts.
func (h *Host) warnOfSocket(reported *atomic.Int32, format, subject string) {
	if reported.Load() < maxBypasses && h.warn(format, subject) && reported.Add(1) == maxBypasses {
		h.Machine.Warn(errors.New("further sockets of this kind are not reported"))
	}
}
