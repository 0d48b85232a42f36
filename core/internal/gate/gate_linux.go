package gate

import (
	"net/netip"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// A Gate decides about the connections of all TCP ports of one host. It is safe for concurrent use.
//
// The cores decide about the usual SYN themselves. Whatever may block is left to the gate's worker: questions
// about routes and sockets, and changes of BPF programs.
type Gate struct {
	host   sharedaddr.Host
	routes sharedaddr.Routes
	bypass sharedaddr.Bypass // nil unless the device is one
	index  int               // of the interface
	log    journal

	kernel                  // the zero value if the gate could not open
	wake      chan struct{} // holds a token if the worker has something to do
	closed    chan struct{}
	closeOnce sync.Once
	worker    sync.WaitGroup // also counts the goroutines of the rendezvous

	// applying is held while the programs in the kernel change. It is taken before mu. Both are held while
	// the map of ports changes, so either suffices to read it.
	applying sync.Mutex

	mu          sync.Mutex // guards the following fields, the ports' fields, and the reads of the witness
	failed      bool       // the kernel serves all ports
	ports       map[uint16][]*Port
	outdated    map[*Port]struct{} // the ports whose programs have to change
	closedPorts map[*Port]struct{} // the ports whose sinks wait for the end of the connections
	addrs       addresses
	bypassed    bypassedPeers
	memory      memory
	syns        heldSYNs
	evidence    evidence
	strays      strays
}

var _ sharedaddr.Gate = (*Gate)(nil)

// kernel holds the sockets by which a gate watches and asks the kernel.
type kernel struct {
	owners   *owners
	resetter *resetter
	witness  *witness // nil on a Bypass
	alarm    *alarm   // nil on a Bypass
}

// Open opens a gate in the network namespace of the calling thread, and gives it to the host. That needs
// CAP_NET_RAW, and later calls do not. If the gate cannot open, it logs why, and the kernel serves all ports.
// The caller must close the gate.
func Open(c Config) *Gate {
	g := &Gate{
		host:        c.Host,
		routes:      c.Device.Routes(),
		index:       c.Device.KernelInterface(),
		log:         journal{log: c.Log},
		wake:        make(chan struct{}, 1),
		closed:      make(chan struct{}),
		ports:       map[uint16][]*Port{},
		outdated:    map[*Port]struct{}{},
		closedPorts: map[*Port]struct{}{},
		memory:      newMemory(),
	}
	g.bypass, _ = c.Device.(sharedaddr.Bypass)
	if err := g.openKernel(); err != nil {
		g.kernel.close()
		g.kernel = kernel{}
		g.failed = true
		c.Log.Warn(servesAllPorts, "reason", "the host cannot watch which connections the kernel lets in: "+err.Error(),
			"remedy", "allow sockets of the families AF_PACKET and AF_NETLINK, and raw IP sockets")
	} else {
		g.worker.Go(g.run)
	}
	c.Host.SetGate(g)
	return g
}

func (g *Gate) openKernel() (err error) {
	if g.owners, err = openOwners(g.index); err != nil {
		return err
	}
	if g.resetter, err = openResetter(g.index); err != nil || g.bypass != nil {
		return err
	}
	if g.witness, err = openWitness(g.index); err != nil {
		return err
	}
	g.alarm, err = openAlarm(g.witness.sockets(), g.wakeWorker)
	return err
}

func (k *kernel) close() {
	if k.alarm != nil {
		k.alarm.close()
	}
	if k.witness != nil {
		k.witness.close()
	}
	if k.resetter != nil {
		k.resetter.close()
	}
	if k.owners != nil {
		k.owners.close()
	}
}

// Close closes the gate. The host must be closed, and all ports removed. It may be called again.
func (g *Gate) Close() {
	g.closeOnce.Do(func() {
		close(g.closed)
		g.worker.Wait()
		g.applying.Lock()
		g.mu.Lock()
		g.failed = true
		g.kernel.close()
		g.kernel = kernel{}
		g.mu.Unlock()
		g.applying.Unlock()
		g.log.writer.Wait()
	})
}

// Fail leaves all ports to the kernel for good, because the host's device has failed.
func (g *Gate) Fail(cause error) {
	g.mu.Lock()
	if !g.failed {
		g.failed = true
		g.outdateAll()
		g.log.warn(time.Now(), servesAllPorts, "restart the program", "reason", cause.Error())
	}
	g.mu.Unlock()
	g.apply()
}

func (g *Gate) wakeWorker() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// lock takes g.mu for a caller that uses the memory, and returns the current time.
func (g *Gate) lock() time.Time {
	g.mu.Lock()
	now := time.Now()
	g.memory.advance(now)
	return now
}

// portOf returns the port that the gate watches for a local address, or nil. It prefers a port on which the
// program listens. g.mu is held.
func (g *Gate) portOf(local netip.AddrPort) (found *Port) {
	for _, p := range g.ports[local.Port()] {
		if p.isWatched() && !g.failed && p.scope.Covers(local.Addr()) && (found == nil || p.isListening) {
			found = p
		}
	}
	return found
}

// overlapping returns the ports that overlap a scope. g.mu is held.
func (g *Gate) overlapping(scope Scope) (list []*Port) {
	for _, p := range g.ports[scope.Addr.Port()] {
		if p.scope.Overlaps(scope) {
			list = append(list, p)
		}
	}
	return list
}
