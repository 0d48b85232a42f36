package stack

import (
	"bytes"
	"crypto/sha256"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/dhcp"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// client is the DHCP client of an interface. It drives the protocol's state machine
// within turns, and executes the steps that the machine returns.
//
// A socket needs an address, and there is none yet. So the bridge sends the messages as
// frames, and while a reply is expected it takes the replies before gVisor gets them.
// Only a renewal is sent through a socket: it is for one server, which may be behind a
// router.
type client struct {
	h       *Host
	i       *iface
	machine *dhcp.Client
	timer   *timers.Timer
	waiting bool        // for replies
	replier hal.MAC     // link address that the lease came from: a server or a relay
	bound   *dhcp.Lease // nil: none
	added   bool        // the client has added its address; false if it was configured, too
	former  netip.Addr  // of the last lease
	// candidate is the address that is being checked for duplicates. Invalid: none.
	candidate netip.Addr
	check     uint64 // number of the latest check
	unsent    uint64
}

// probes configures the check of an IPv4 address for duplicates. RFC 5227 has three
// probes within about five seconds; these take one second, as the check does for IPv6.
var probes = stack.DADConfigurations{DupAddrDetectTransmits: 2, RetransmitTimer: 500 * time.Millisecond}

// lease returns the lease of DHCP that is in force, or nil.
func (i *iface) lease() *dhcp.Lease {
	if i.dhcp == nil {
		return nil
	}
	return i.dhcp.bound
}

func (h *Host) newClient(i *iface, cfg Config, secret []byte) *client {
	c := &client{h: h, i: i}
	id := dhcp.Config{MAC: i.dev.Info().MAC, ID: clientID(secret, i.name)}
	if cfg.Name != defaultName && dhcp.IsHostName(cfg.Name) {
		id.HostName = cfg.Name
	}
	rng := h.st.SecureRNG()
	id.Rand = rng.Uint32
	c.machine = dhcp.NewClient(id, h.Now())
	c.timer = h.clock.AfterFunc(0, c.tick)
	return c
}

// clientID returns the identifier of an interface for DHCP servers (RFC 4361). It is
// the same after a restart. It is derived from the names of the host and its interfaces
// and from their link addresses. So hosts that share a link address need different names.
func clientID(secret []byte, name string) []byte {
	host := sha256.Sum256(append([]byte("ringtail DHCP "), secret...))
	uuid := host[:16]
	uuid[6], uuid[8] = uuid[6]&0x0f|0x80, uuid[8]&0x3f|0x80 // RFC 9562, version 8
	link := sha256.Sum256([]byte(name))
	id := append([]byte{255}, link[:4]...)
	return append(append(id, 0, 4), uuid...) // a DUID by UUID (RFC 6355)
}

func (c *client) tick() {
	if c.i.failed == nil {
		c.do(c.machine.Tick(c.h.Now()))
	}
}

func (c *client) receive(d bridge.Datagram) {
	s := c.machine.Receive(c.h.Now(), d.Payload)
	if s.Event == dhcp.Check || s.Event == dhcp.Leased {
		c.replier = d.LinkAddr
	}
	c.do(s)
}

// do executes a step. The bridge starts to take replies before the message is sent.
func (c *client) do(s dhcp.Step) {
	if waiting := c.machine.Waiting(); waiting != c.waiting {
		c.waiting = waiting
		if waiting {
			c.i.bridge.HandleDatagrams(dhcp.ClientPort, c.receive)
		} else {
			c.i.bridge.HandleDatagrams(0, nil)
		}
		c.h.resteer(c.i)
	}
	if s.Message != nil {
		c.send(s)
	}
	switch s.Event {
	case dhcp.Check:
		c.probe()
	case dhcp.Leased:
		c.use(c.machine.Lease())
	case dhcp.Lost:
		c.lose()
	}
	if at, ok := c.machine.Deadline(); ok {
		c.timer.Reset(at.Sub(c.h.Now()))
	} else {
		c.timer.Stop()
	}
}

func (c *client) send(s dhcp.Step) {
	if s.To == dhcp.Broadcast {
		c.sendFrame(hal.Broadcast, s)
	} else if err := c.sendUnicast(s); err != nil {
		c.unsent++
		c.h.log.Warn("DHCP: the request for more time cannot be sent", "host", c.h.name, "interface", c.i.name, "server", s.To, "err", gv.Errno(err))
	}
}

// sendFrame sends a message as a frame of the bridge, without a socket.
func (c *client) sendFrame(to hal.MAC, s dhcp.Step) {
	c.i.bridge.Send(bridge.Datagram{
		LinkAddr: to, Payload: s.Message,
		From: netip.AddrPortFrom(s.From, dhcp.ClientPort), To: netip.AddrPortFrom(s.To, dhcp.ServerPort),
	})
}

// sendUnicast sends a message through a socket. The bridge takes the reply.
func (c *client) sendUnicast(s dhcp.Step) tcpip.Error {
	if !c.h.neighbors.mayResolve(s.To) {
		return &tcpip.ErrHostUnreachable{}
	}
	ep, err := c.h.st.NewEndpoint(udp.ProtocolNumber, ipv4.ProtocolNumber, new(waiter.Queue))
	if err != nil {
		return err
	}
	defer ep.Close()
	if err := ep.Bind(tcpip.FullAddress{NIC: c.i.id, Addr: gv.Address(s.From), Port: dhcp.ClientPort}); err != nil {
		return err
	}
	to := tcpip.FullAddress{NIC: c.i.id, Addr: gv.Address(s.To), Port: dhcp.ServerPort}
	_, err = ep.Write(bytes.NewReader(s.Message), tcpip.WriteOptions{To: &to})
	return err
}

// probe checks whether another host of the link has the address already.
func (c *client) probe() {
	l := c.machine.Lease()
	c.candidate = l.Addr.Addr()
	c.check++
	n, inUse := c.check, c.bound != nil && c.bound.Addr.Addr() == c.candidate
	c.h.resteer(c.i)
	_, err := c.h.st.CheckDuplicateAddress(c.i.id, ipv4.ProtocolNumber, gv.Address(c.candidate), func(r stack.DADResult) {
		d, taken := r.(*stack.DADDupAddrDetected)
		if taken && inUse && d.HolderLinkAddress == c.i.bridge.LinkAddress() {
			taken = false // an access point with proxy ARP answers for this host
		}
		// gVisor holds its lock here, so the next step runs later.
		c.h.clock.AfterFunc(0, func() { c.probed(n, !taken) })
	})
	if err != nil {
		c.h.clock.AfterFunc(0, func() { c.probed(n, true) })
	}
}

func (c *client) probed(n uint64, free bool) {
	if n != c.check || c.h.closed {
		return
	}
	c.candidate = netip.Addr{}
	if !free {
		c.h.log.Warn("DHCP: an address is used by another station", "host", c.h.name, "interface", c.i.name, "addr", c.machine.Lease().Addr)
		c.h.resteer(c.i)
	}
	c.do(c.machine.Checked(c.h.Now(), free))
}

// use applies a new lease, or the changes in a renewed one.
func (c *client) use(l dhcp.Lease) {
	old := c.bound
	c.bound = &l
	if old != nil && old.Addr != l.Addr {
		c.remove(old)
	}
	if a := l.Addr.Addr(); c.former != a {
		if c.former.IsValid() && c.added {
			c.h.abortConnections(c.former)
		}
		c.former = a
	}
	if old == nil || old.Addr != l.Addr {
		c.h.resteer(c.i) // before the host answers for the address
		err := c.h.st.AddProtocolAddress(c.i.id, gv.ProtocolAddress(l.Addr), stack.AddressProperties{})
		_, configured := err.(*tcpip.ErrDuplicateAddress)
		if c.added = err == nil; !c.added && !configured {
			c.h.log.Error("DHCP: the address cannot be used", "host", c.h.name, "interface", c.i.name, "addr", l.Addr, "err", gv.Errno(err))
		}
		if c.h.clock.IsReal() {
			c.h.announce(c.i, l.Addr.Addr())
		} else {
			c.i.bridge.Announce(l.Addr.Addr()) // only once, so that stored decision lists still match a simulation's frames
		}
		c.h.log.Info("DHCP: lease", "host", c.h.name, "interface", c.i.name, "addr", l.Addr, "server", l.Server, "expires", l.Expires)
	}
	c.h.updateMTU(c.i, c.i.dev.Info().MTU)
	c.h.due.add(dueReconfigure)
}

// lose removes the lease and its address.
func (c *client) lose() {
	l := c.bound
	c.bound = nil
	c.remove(l)
	c.h.resteer(c.i)
	c.h.updateMTU(c.i, c.i.dev.Info().MTU)
	c.h.due.add(dueReconfigure)
	c.h.log.Warn("DHCP: the lease is lost", "host", c.h.name, "interface", c.i.name, "addr", l.Addr, "why", c.machine.Trouble())
}

func (c *client) remove(l *dhcp.Lease) {
	if !c.added {
		return
	}
	c.h.routeCache.Clear() // gVisor keeps an address and its prefix as long as a cached route uses it
	if err := c.h.st.RemoveAddress(c.i.id, gv.Address(l.Addr.Addr())); err != nil {
		c.h.log.Error("DHCP: the address cannot be removed", "host", c.h.name, "interface", c.i.name, "addr", l.Addr, "err", gv.Errno(err))
	}
}

// stop releases the lease. The host is closing and cannot resolve the server's link
// address any more, so the message goes to the link address that the lease came from.
func (c *client) stop() {
	if s := c.machine.Stop(); s.Message != nil && c.i.failed == nil {
		c.sendFrame(c.replier, s)
	}
	c.i.bridge.HandleDatagrams(0, nil)
	c.timer.Stop()
}

// DHCPStats are those of an interface's DHCP client.
type DHCPStats struct {
	// State is a state of RFC 2131, section 4.4, in lower case, or "checking" or "stopped".
	State string `json:"state"`
	// Trouble is the reason why there is no lease.
	Trouble string `json:"trouble,omitempty"`
	// Sent and Received count messages by type, in lower case. Ignored counts the
	// received messages that were ignored, by reason; messages for other clients are
	// among them. Unsent counts renewals that could not be sent.
	Sent     map[string]uint64 `json:"sent"`
	Received map[string]uint64 `json:"received"`
	Ignored  map[string]uint64 `json:"ignored"`
	Unsent   uint64            `json:"unsent"`
}

func (c *client) stats() *DHCPStats {
	n := c.machine.Counters()
	return &DHCPStats{
		State: c.machine.State().String(), Trouble: c.machine.Trouble(),
		Sent: n.Sent, Received: n.Received, Ignored: n.Ignored, Unsent: c.unsent,
	}
}
