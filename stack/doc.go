// Package stack is a host: gVisor's netstack with addresses, routes and devices
// of package hal, run in turns. It is for programs that assemble a host
// themselves; most use package ringtail, which does it from one configuration.
//
//	dev, err := hal.Open("tap:rt0?host=10.77.0.1/24")
//	…
//	h, err := stack.New(stack.Config{Interfaces: []stack.Interface{{
//		Device: dev, // the host's from here on
//		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")},
//	}}})
//	…
//	defer h.Close()
//	lib := api.New(h, api.Config{}) // both APIs
//
// # The turn
//
// A host works in turns: receive a burst, feed gVisor, settle TCP, run due timers
// and posted ops, serve the sockets that became ready, send, ring the doorbells. A
// turn is bounded and never blocks. One goroutine at a time runs it, under the lock
// of the turn. A read or a short write of a flow needs only this lock, and no
// turn. A goroutine that finds a turn under way posts its op and returns. The goroutine
// that runs the turn checks for posted ops again after it has unlocked the turn.
//
// Waiting is separate from the turn: one goroutine at a time, the leader, sleeps
// until a device has packets, without holding the turn. The leader is a caller that
// waits for a completion, so that a packet is processed by a goroutine that needs
// it. If no caller waits, it is the host's one background goroutine.
//
// # TCP
//
// The host has a TCP of its own, from the SYN to the end of TIME-WAIT, and calls its connections flows. gVisor provides IP,
// routes, neighbours, ICMP, UDP and the table of ports. With [TCPGVisor] in Config.TCP it provides TCP too.
//
// # Back-pressure
//
// A packet that the device has no room for waits in the transmit backlog. The bytes
// of a flow wait in its buffer. While more than 64 KiB wait in the backlog
// of any device, no new write starts, to whichever device: it stays pending until that
// backlog is shorter. Only a short write that its caller sends to another device at once
// is exempt. Receiving, acknowledgements and timers go on meanwhile. Nothing is dropped
// for a full device below Limits.Backlog.
//
// # Addresses from the network
//
// An interface can get its address by DHCP (Interface.DHCP) and from router
// advertisements (Interface.SLAAC). Both run within turns and on the host's clock: in
// a simulation a lease of a day is renewed in no time. [Host.Leases] returns what the
// network has announced, and [Host.Ready] waits for the first addresses:
//
//	if err := h.Ready(ctx); err != nil {
//		return err // "eth0: no DHCP server has answered (3 requests): …"
//	}
//	leases, changed := h.Leases()
//
// # Notes
//
// Op.Done runs under the lock of the turn: it may record the result and wake a goroutine, and
// must not call the host.
//
// A host logs only to the Logger of its Config. gVisor has one global logger for the
// process. The first host redirects it from standard error to the Logger of the
// latest host.
//
// A host that is not closed keeps its goroutines and its devices.
//
// An address that came from the network can be withdrawn. Sockets bound to it then
// reach no peer.
package stack
