// Package steer lets the cores of a host share its devices. It divides the queues of each device
// among the cores, passes packets to the core that has their socket, and finds ports whose packets
// arrive at a given core.
//
//	group := steer.NewGroup(cores, conns)
//	views := group.Views(device)     // one device for each core
//	m := group.Member(k)             // on core k
//	m.Attach(core, st, ip)
//	br, err := m.NewBridge(views[k], options)
//	…
//	br.Receive(64, false)
//	m.Flush()
//	…
//	more := m.Drain(64)              // in a turn, after Core.Wake
//
// A Group of one core steers nothing. Its packets take no lock and it draws no random number, so
// its caller needs no special case. A Member is used under the lock of its core's turn, unless a
// comment says otherwise.
//
// # Rules of a host with several cores
//
//   - A connection stays on the core that received its SYN. A dial without a fixed local port chooses a
//     port whose packets will arrive at the dialing core, if the device can predict that
//     (hal.Spreader).
//   - One core owns a connection, wherever its packets arrive. If any core may have a SYN's
//     addresses (directory.ConnSet), the SYN first searches for that connection, and only then for a
//     listener. If the SYN ends a TIME-WAIT on its way, it returns to the core at which it has
//     arrived. gVisor's connections are not in the set, so their SYNs rely on the hints.
//   - A packet that arrives at the wrong core is passed from core to core, and only the last core
//     rejects it. A change of the NIC's RSS table or a wrong prediction therefore costs only time. A
//     shared table of hints shortens the search for the next packet. On a real device, a packet
//     that no core has a socket for skips the search: see package directory.
//   - Messages about the link are copied to all cores. Only the first core answers ARP requests and
//     acquires addresses.
//   - Datagram sockets and IP reassembly are on the first core, so that shared ports and fragments
//     behave as with one core. The exception is a socket of api.LibOS.PerCore, which is on the core of
//     its LibOS.
//   - A datagram that arrives at a core without a socket on its port goes to the first core that has
//     one. It travels as a frame, together with the other frames of its burst.
//   - A datagram is delivered to the socket that matches it best, even if every core has a socket on
//     its port. A shared table lists the UDP sockets that have ReuseAddr. It is not searched while
//     these sockets are all unconnected and bound to the same address.
//   - A core without a device queue receives its packets from the other cores, and sends through one of
//     them. A packet for the queue API that arrives at a core without a leader may wait a millisecond
//     for that core's poller.
package steer

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/directory"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Core is what a Member needs from its core.
type Core interface {
	// HasSocket reports whether the core has the connection of a packet, or another socket that
	// accepts the packet. A TCP listener counts only with forListener.
	HasSocket(p iplayer.Arrival, forListener bool) bool
	// MayBeElsewhere returns false if it is certain that HasSocket is false on every core.
	MayBeElsewhere(p iplayer.Arrival, isSYN bool) bool
	// HasSentCookies reports whether a listener of Ringtail's TCP on any core has sent SYN cookies
	// from a port that are still valid.
	HasSentCookies(port uint16) bool
	// Reopen removes the core's connection on Ringtail's TCP if a SYN ends its TIME-WAIT, and
	// reports whether it has done so.
	Reopen(syn iplayer.Arrival) bool
	// HasFlow reports whether the core has a connection with these addresses on Ringtail's TCP,
	// which gVisor does not know.
	HasFlow(stack.TransportEndpointID) bool
	// MayHaveBoundSocket returns false if it is certain that a unicast datagram is for no bound
	// socket of any core: none matches it, or it is an intercepted datagram for another host.
	MayHaveBoundSocket(*offload.Headers) bool
	// ProcessTCP makes TCP process the segments that it has received.
	ProcessTCP()
	// Wake makes a later turn call [Member.Drain]. Any goroutine may call it, even with gVisor's
	// locks held.
	Wake()
	// Post makes a later turn call f. Any goroutine may call it, even with gVisor's locks held.
	Post(f func())
}

// A Group holds the state that the cores of a host share. It is used when a socket is opened or
// closed, and for packets that arrive at a core that does not have their socket.
type Group struct {
	members []*Member
	devices []*splitDevice // by interface
	conns   *directory.ConnSet
	hints   *hints

	udpPorts  *udpPorts
	datagrams datagramSockets
}

// A Member is one core of a Group.
type Member struct {
	group *Group
	index int
	core  Core
	st    *stack.Stack
	links []link // by interface

	inbox  inbox
	outbox outbox
	burst  []hal.Frame   // scratch space for the passed frames of one interface
	search search        // the search of the passed packet that is being delivered
	inCopy bool          // a frame from another core is being processed
	closed bool          // the core delivers no more packets
	passed atomic.Uint64 // the number of packets that this core has passed to others

	wantedDatagrams uint64 // see WantedDatagrams

	// awaitsOthers is set when the core's next packets may arrive at other cores, because it has
	// dialed or has received a passed packet.
	awaitsOthers atomic.Bool
}

type link struct {
	bridge *bridge.Bridge
	failed bool
}

// NewGroup returns the Group of a host with n cores. conns lists the connections of Ringtail's TCP,
// and may be nil.
func NewGroup(n int, conns *directory.ConnSet) *Group {
	g := &Group{conns: conns}
	for k := range n {
		g.members = append(g.members, &Member{group: g, index: k})
	}
	if n > 1 {
		g.hints = new(hints)
		g.udpPorts = new(udpPorts)
	}
	return g
}

// Member returns the member of core k.
func (g *Group) Member(k int) *Member { return g.members[k] }

func (m *Member) isAlone() bool { return len(m.group.members) == 1 }

// Attach connects the member to its core, whose stack must have no interfaces or sockets yet.
func (m *Member) Attach(core Core, st *stack.Stack, ip *iplayer.Wrapper) {
	m.core = core
	m.st = st
	if m.isAlone() {
		return
	}
	m.outbox.batches = make([]*batch, len(m.group.members))
	ip.Keeps = m.keeps
	rng := st.SecureRNG()
	m.group.hints.secret = [4]uint64{rng.Uint64(), rng.Uint64(), rng.Uint64(), rng.Uint64()}
}

// NewBridge calls [bridge.New] for the core's next interface. The bridge copies received frames to
// the other cores that need them.
func (m *Member) NewBridge(view hal.Device, opt bridge.Options) (*bridge.Bridge, error) {
	if index := len(m.links); !m.isAlone() {
		opt.Share = func(p *offload.Headers, chain []hal.Frame) bool { return m.shareFrame(index, p, chain) }
		opt.Reasons = append(opt.Reasons, DropInboxFull)
	}
	br, err := bridge.New(view, opt)
	if err == nil {
		m.links = append(m.links, link{bridge: br})
	}
	return br, err
}

// Fail records that the device of an interface has failed. It returns the first error that any core
// has reported, because later cores may only find that the device is closed.
func (m *Member) Fail(nic tcpip.NICID, err error) error {
	m.links[indexOf(nic)].failed = true
	return m.group.devices[indexOf(nic)].firstError(err)
}

// Passed returns how many packets the core has passed to other cores. Any goroutine may call it.
func (m *Member) Passed() uint64 { return m.passed.Load() }

// WantedDatagrams returns how many datagrams the core's IP layer has passed on to other cores that
// may have their socket. The caller holds the turn.
func (m *Member) WantedDatagrams() uint64 { return m.wantedDatagrams }

// TakeAwaitsOthers reports whether, since the last call, the core has begun to expect packets that
// arrive at other cores. Any goroutine may call it.
func (m *Member) TakeAwaitsOthers() bool {
	if !m.awaitsOthers.Load() { // a load is cheaper than a swap
		return false
	}
	return m.awaitsOthers.Swap(false)
}

// indexOf returns the index of an interface. It is negative for the loopback interface.
func indexOf(nic tcpip.NICID) int { return int(nic) - gv.Loopback - 1 }

// deviceOf returns the device of an interface, or nil for the loopback interface.
func (g *Group) deviceOf(nic tcpip.NICID) *splitDevice {
	if i := indexOf(nic); i >= 0 && i < len(g.devices) {
		return g.devices[i]
	}
	return nil
}
