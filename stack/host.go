package stack

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/adjacent"
	"github.com/ringtail-net/ringtail/internal/backoff"
	"github.com/ringtail-net/ringtail/internal/leader"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/netconf"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/settle"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A Host is one network stack with its addresses, routes and devices. It
// executes the ops of package api, and all of its methods are safe for
// concurrent use.
//
// It works in turns (see the package comment). The mutex turn guards the fields
// that follow it.
type Host struct {
	name   string
	log    *slog.Logger
	limits Limits
	st     *stack.Stack
	settle settle.Settler
	clock  *timers.Clock
	core   *core // nil: the host has one core

	net           *netconf.Manager // addresses, routes and neighbours
	links         []*link
	down          error // why no device is left; nil while there is one
	sleeper       hal.Sleeper
	patient       bool          // the background poller leads soon after the last leader has left: see Patient
	receivesFirst bool          // receiving takes no system call: see receiveFirst
	looker        hal.Looker    // nil, or the only queue, if it is polled: see spin
	looking       sync.Mutex    // held during a call of looker or a wait of sleeper, which calls it too
	leaderGroup   *leader.Group // goroutines that wait for the devices
	pollerEnded   chan struct{} // closed when the background poller has ended
	noLeader      atomic.Bool   // set by Close after closed: no goroutine leads any more

	newFlows   adjacent.Allocator[flow]
	newSockets adjacent.Allocator[socket]

	blocker hal.ThreadBlocker // the sleeper, with Config.BlockThread; otherwise nil

	// woken is true if a Wake has not ended a Sleep yet. The sleeper cannot hold this,
	// because the background poller waits there, too, and would consume it.
	woken atomic.Bool

	closeCalled atomic.Bool
	ended       chan struct{} // closed at the end of Close

	capturing atomic.Bool // see Capture

	due          dueSet      // the work for the next turn
	mailbox      mailbox     // posted ops and cancels
	readySockets readyList   // sockets whose waiting ops can perhaps continue
	foreign      bool        // Config.Foreign
	hasBacklog   atomic.Bool // packets wait for a device to become writable
	ackTracker   ackTracker
	deferred     deferredWork // left for a later turn, such as delayed ACKs
	flows        flows
	datagrams    datagramReads
	watchdog     stallWatchdog
	drain        drain
	memory       memory
	ipWrapper    bridge.IPWrapper  // corrects gVisor's IP layer
	inspected    bool              // something in the IP layer may inspect packets: neither early demux nor datagrams bypass it
	inline       bool              // gVisor's TCP is processed inline: see chooseSettler
	bypassesIP   bool              // flows and datagrams may bypass the IP layer, and gVisor's locks
	routeCache   bridge.RouteCache // of datagrams and flows, cleared by reconfigure

	turn           sync.Mutex
	turns          uint64
	firstTurns     backoff.Backoff // see receiveFirst
	tasks          []task          // being executed
	spare          []*socket       // memory for the next list of readySockets
	blockedWriters []*socket       // sockets with writes that wait until the backlog is empty
	closing        bool            // Close has begun: ops fail, and turns send the last packets
	closed         bool            // Close has stopped the stack: turns only fail ops
	coalesceWrites bool            // writes are coalesced: see socket.coalesce
	// coalescing are the sockets with writes to coalesce. scratch is memory for a list
	// of buffers.
	coalescing []*socket
	scratch    [][]byte
	udpGSO     bool   // a device sends equal datagrams as one packet
	lastNumber uint64 // of the latest socket
	sockets    socketTable
	lingers    api.OpList // closes that wait
	peers      peers
	intercepts intercepts
	sink       opbuf.Sink        // of the current read
	source     opbuf.Source      // of the current write
	to         tcpip.FullAddress // of the current write
}

var (
	_ api.Transport = (*Host)(nil)
	_ api.Turner    = (*Host)(nil)
	_ api.Batcher   = (*Host)(nil)
	_ api.Poster    = (*Host)(nil)
	_ api.Patient   = (*Host)(nil)
)

// New makes a host, which then owns its devices: Close closes them, and New does so if
// it fails. Checking the addresses for duplicates takes about a second; IPv6 addresses
// can be used only after that. Addresses from the network come later still. See Ready.
func New(cfg Config) (*Host, error) {
	h, err := newHost(cfg)
	if err != nil {
		for _, i := range cfg.Interfaces {
			if i.Device != nil {
				err = errors.Join(err, i.Device.Close())
			}
		}
		return nil, err
	}
	return h, nil
}

func newHost(cfg Config) (*Host, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	hosts, configs, err := newCores(cfg)
	if err != nil {
		return nil, err
	}
	for _, h := range hosts {
		h.turn.Lock() // others post to it, and it must not run their tasks before it is built
		defer h.turn.Unlock()
	}
	for k, h := range slices.Backward(hosts) { // the first core gives its addresses to the others
		if err = h.build(configs[k]); err == nil {
			continue
		}
		for _, built := range hosts[k:] {
			built.closing, built.closed = true, true
			built.shut()
			built.st.Wait()
		}
		for _, h := range hosts {
			err = errors.Join(err, h.sleeper.Close())
		}
		return nil, err
	}
	for _, h := range hosts {
		if cfg.Sim != nil {
			close(h.pollerEnded) // the simulation calls Drive instead
		} else {
			go h.poll()
		}
	}
	return hosts[0], nil
}

// newUnbuilt returns a host or a core that has no stack yet. first is nil for the first core.
func newUnbuilt(cfg Config, timeWaits *timers.TimeWaitLimit, first *Host) (*Host, error) {
	devices := make([]hal.Device, len(cfg.Interfaces))
	for i := range cfg.Interfaces {
		devices[i] = cfg.Interfaces[i].Device
	}
	sleeper, err := hal.NewSleeper(devices...)
	if err != nil {
		return nil, err
	}
	h := &Host{
		name: cfg.Name, log: cfg.Logger, limits: cfg.Limits, sleeper: sleeper,
		pollerEnded: make(chan struct{}), ended: make(chan struct{}),
	}
	h.datagrams = datagramReads{h: h, sockets: map[stack.TransportEndpoint]*socket{}}
	h.readySockets.due, h.flows.h = &h.due, h
	h.peers.counts, h.memory.accounts = new(peerCounts), newAccounts(cfg.Limits, cfg.Cores)
	clock := timers.Config{Wake: sleeper.Wake, Foreign: cfg.Foreign, TimeWaits: timeWaits}
	if cfg.Sim != nil {
		clock.Now = cfg.Sim.Now
	}
	h.clock, h.foreign = timers.New(clock), cfg.Foreign
	if err := h.newNetwork(cfg, first); err != nil {
		return nil, errors.Join(err, sleeper.Close())
	}
	h.deferred.allowed.Store(cfg.Sim == nil && !cfg.Foreign && !cfg.Forward && !cfg.Prompt)
	h.ipWrapper.Foreign = cfg.Foreign
	h.inspected = cfg.Foreign || cfg.Forward
	h.patient = cfg.Sim == nil && slices.ContainsFunc(devices, isOutside)
	h.receivesFirst, h.firstTurns = cfg.Sim == nil && !slices.ContainsFunc(devices, hasDescriptor), backoff.Backoff{Min: 2, Max: 256}
	if h.receivesFirst {
		h.looker = onlyLooker(devices)
	}
	if cfg.BlockThread {
		h.blocker, _ = sleeper.(hal.ThreadBlocker)
	}
	h.leaderGroup = h.newLeaderGroup(cfg.Cores > 1)
	return h, nil
}

// Name returns the name of the host.
func (h *Host) Name() string { return h.name }

// do runs f within a turn, then settles TCP and sends the packets that result.
func (h *Host) do(f func()) {
	h.turn.Lock()
	if f(); !h.closed { // Close takes care of the devices and the stack
		h.settleTCP()
		h.flush()
		h.checkDrain()
	}
	h.turn.Unlock()
	h.runPending()
}

// abort ends every op and every connection because no device is left. err wraps
// ENETDOWN and the device's error.
func (h *Host) abort(err error) {
	for s := range h.sockets.All() {
		s.abort(err)
	}
	for op := range h.lingers.All() {
		op.Sock.(*socket).reset(err) // which ends its close
	}
	for s := range h.peers.closing.All() {
		s.reset(err) // no acknowledgement can arrive any more
	}
}

// Now returns the host's time.
func (h *Host) Now() time.Time { return h.clock.Now() }

// AfterFunc calls f once, d from now, within a turn: f may call Cancel, and
// must not block.
func (h *Host) AfterFunc(d time.Duration, f func()) api.Timer { return h.clock.AfterFunc(d, f) }

var _ api.Timers = (*Host)(nil)
