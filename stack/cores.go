package stack

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/ports"
)

// A host with several cores is a Host for each, with a turn, a leader and a gVisor stack of its own. The program has the
// first one. Its exported methods act on all, except Turn, Sleep and Wake. The files cores_*.go have what the cores do
// together: see docs/design.md, "Cores".

// MaxCores is the most that Config.Cores may be.
const MaxCores = 64

// cores is what the cores of a host share. It is used when a socket begins or ends, and for packets that arrive at another
// core than that of their socket.
type cores struct {
	all     []*Host
	ports   *ports.PortManager // of all their stacks, so a port is taken for the whole host
	streams atomic.Uint32      // counts new streams, which go to one core after the other
	hints   hints

	sharedPorts sharedPorts

	mu    sync.Mutex           // a leaf
	bound map[uint16][]binding // by port
}

// A core is the part of a Host that is one of several.
type core struct {
	*cores
	index        int
	inbox        inbox
	accepting    sync.Mutex    // guards the shared listeners of this core. It is taken after a turn, and before the APIs' locks
	search       search        // of the passed packet that is being delivered
	inCopy       bool          // a frame from another core is being processed
	passed       atomic.Uint64 // packets that this core has passed to others
	awaitsOthers atomic.Bool   // its next packets may arrive at other cores: it has dialed, or has got such packets
}

// newCores returns the cores of a host, and the configurations by which they have to be built.
func newCores(cfg Config) (hosts []*Host, configs []Config, err error) {
	timeWaits := &timers.TimeWaitLimit{Max: cfg.Limits.TimeWait}
	if cfg.Cores == 1 {
		h, err := newUnbuilt(cfg, timeWaits, nil)
		return []*Host{h}, []Config{cfg}, err
	}
	shared := &cores{ports: ports.NewPortManager(), bound: map[uint16][]binding{}}
	configs = splitConfig(cfg, shared)
	var first *Host
	for i, c := range configs {
		h, err := newUnbuilt(c, timeWaits, first)
		if err != nil {
			for _, h := range shared.all {
				err = errors.Join(err, h.sleeper.Close())
			}
			return nil, nil, err
		}
		h.core, h.lastNumber = &core{cores: shared, index: i}, uint64(i)
		shared.all = append(shared.all, h)
		h.newFlows.On, h.newSockets.On = true, true
		first = shared.all[0]
		h.peers.counts, h.memory.ledger = first.peers.counts, first.memory.ledger
	}
	return shared.all, configs, nil
}

// leastBacklogShare is the least part of Limits.Backlog that a core gets: two GSO packets.
const leastBacklogShare = 128 << 10

// splitConfig returns the configuration of each core. The others get their addresses and routes from the first one.
func splitConfig(cfg Config, shared *cores) []Config {
	configs := make([]Config, cfg.Cores)
	for k := range configs {
		configs[k] = cfg
		configs[k].Interfaces = slices.Clone(cfg.Interfaces)
		configs[k].Limits.Backlog = max(cfg.Limits.Backlog/cfg.Cores, min(cfg.Limits.Backlog, leastBacklogShare))
	}
	for n, i := range cfg.Interfaces {
		for k, d := range viewsOf(i.Device, shared, n, cfg.Cores) {
			if configs[k].Interfaces[n].Device = d; k > 0 {
				configs[k].Interfaces[n] = Interface{Name: i.Name, Device: d, MTU: i.MTU, Neighbors: i.Neighbors}
			}
		}
	}
	for k := 1; k < len(configs); k++ {
		configs[k].Routes, configs[k].NoAddressCheck = nil, true
		if cfg.Sim != nil {
			configs[k].Sim = &Sim{Now: cfg.Sim.Now, Seed: cfg.Sim.Seed + uint64(k)<<32}
		}
	}
	return configs
}

// allCores returns the cores of the host, which may be h alone.
func (h *Host) allCores() []*Host {
	if h.core == nil {
		return []*Host{h}
	}
	return h.core.all
}

// isSecondary reports whether h is a core that gets its addresses from the first one.
func (h *Host) isSecondary() bool { return h.core != nil && h.core.index > 0 }

// onOtherCores makes each other core call f within its turn, after the ops that it has got before. It does not wait.
func (h *Host) onOtherCores(f func(*Host)) {
	if h.core == nil {
		return
	}
	for _, c := range h.core.all {
		if c != h {
			c.postAndRun(task{do: func() { f(c) }})
		}
	}
}

// promoteOthers gives the other cores a leader now. Their pollers might stand by for a goroutine that waits here instead.
func (h *Host) promoteOthers() {
	for _, c := range h.core.all {
		if c != h {
			c.leaderGroup.PromoteIfOpen()
		}
	}
}

// coreOf returns the core that executes an op.
func (h *Host) coreOf(op *api.Op) *Host {
	if h.core == nil {
		return h
	}
	return h.core.choose(op).own(op)
}

// choose returns the core of an op's socket. Datagram sockets are made on the first one, so that groups, broadcasts and
// shared ports work as with one core.
func (c *cores) choose(op *api.Op) *Host {
	if op.Kind == api.KindSocket && op.Network.Stream() {
		op.Mark = forAllCores
		return c.all[(c.streams.Add(1)-1)%uint32(len(c.all))]
	}
	if s, ok := op.Sock.(*socket); ok && s.h.core != nil && s.h.core.cores == c {
		return s.h
	}
	return c.all[0]
}

// own makes the cancels of an op go to this core, and returns h.
func (h *Host) own(op *api.Op) *Host {
	op.SetCore(h.core.index)
	return h
}

// forAllCores is the Mark of an op that makes a stream which, if it listens, does so on all cores.
const forAllCores = 1

// Core implements direct.Stream.
func (s *socket) Core() int { return s.h.coreIndex() }

func (h *Host) coreIndex() int {
	if h.core == nil {
		return 0
	}
	return h.core.index
}

// oneCore is the transport of a single core: its new sockets are on that core only.
type oneCore struct{ *Host }

func init() {
	direct.Cores = func(transport any) (list []any) {
		if h, ok := transport.(*Host); ok && h.core != nil {
			for _, c := range h.core.all {
				list = append(list, oneCore{c})
			}
		}
		return list
	}
}

// hostOf returns the core whose turns the waiters of a transport run, or nil.
func hostOf(transport any) *Host {
	if c, ok := transport.(oneCore); ok {
		return c.Host
	}
	h, _ := transport.(*Host)
	return h
}

func (c oneCore) Submit(op *api.Op) { c.own(op).submit(op) }
func (c oneCore) Post(op *api.Op)   { c.own(op).post(op) }
func (c oneCore) RunPosted()        { c.runPosted() }

func (c oneCore) SubmitAll(ops []*api.Op) {
	for _, op := range ops {
		c.own(op)
	}
	c.submitAll(ops)
}
