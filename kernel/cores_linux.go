package kernel

import (
	"net/netip"
	"sync"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"golang.org/x/sys/unix"
)

// WithCores gives a new host n cores, and returns the transport that replaces the host. Each core
// has its own poller and its own epoll instance.
func (v hostView) WithCores(n int) *hostWithCores {
	h := v.Owner
	ports := &corePorts{bound: map[*socket]netip.AddrPort{}}
	for range n {
		t := New().(*transport)
		t.ports = ports
		h.cores = append(h.cores, t)
	}
	return &hostWithCores{h}
}

// A hostWithCores shows a host's cores to package api, without adding an exported method to Host.
type hostWithCores struct{ *Host }

// DirectParts implements direct.Wrapper.
func (h *hostWithCores) DirectParts() (parts direct.Parts) {
	for _, t := range h.cores {
		parts.Cores = append(parts.Cores, &core{Host: h.Host, own: t.(*transport)})
	}
	return parts
}

// A core is a host that executes ops on one of its further transports.
type core struct {
	*Host
	own *transport
}

// DirectParts implements direct.Wrapper. The listeners of package net could not share a port with other cores.
func (c *core) DirectParts() direct.Parts { return direct.Parts{ListensByOps: true} }

func (c *core) Submit(op *api.Op) {
	c.prepare(op, c.own)
	c.own.Submit(op)
}

func (c *core) SubmitAll(ops []*api.Op) {
	for _, op := range ops {
		c.prepare(op, c.own)
	}
	c.own.SubmitAll(ops)
}

func (c *core) Cancel(ticket api.Ticket, cause error) { c.own.Cancel(ticket, cause) }

// corePorts lets the cores of a host bind to the same port. Their sockets get SO_REUSEPORT, so Linux spreads the clients
// over them. Its lock is acquired after a socket's lock.
type corePorts struct {
	mu    sync.Mutex
	bound map[*socket]netip.AddrPort // the streams of all cores that the program has bound
}

// bind executes api.KindBind for a socket of a core.
func (p *corePorts) bind(s *socket, op *api.Op) error {
	if !s.network.Stream() {
		return bindDatagramsOfCore(s, op)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The first socket gets the option only after its bind, which therefore fails if another process has the port.
	if p.isOnlyOnOtherCores(op.Addr, s.t) {
		if err := s.setOption(api.ReusePort(true)); err != nil {
			return err
		}
	}
	if err := s.bind(op); err != nil {
		return err
	}
	p.bound[s] = netip.AddrPortFrom(op.Addr.Addr(), op.Local.Port())
	return s.setOption(api.ReusePort(true))
}

// isOnlyOnOtherCores reports whether some core has a stream at addr, and the core t has none.
func (p *corePorts) isOnlyOnOtherCores(addr netip.AddrPort, t *transport) (found bool) {
	for s, bound := range p.bound {
		if bound == addr && s.t == t {
			return false
		}
		found = found || bound == addr
	}
	return found
}

// remove forgets a socket that is being closed.
func (p *corePorts) remove(s *socket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.bound, s)
}

// bindDatagramsOfCore binds a datagram socket. api.ReuseAddr lets it share a port, but with that option alone Linux would
// give all unicast datagrams to one socket.
func bindDatagramsOfCore(s *socket, op *api.Op) error {
	shares, err := unix.GetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_REUSEADDR)
	if err == nil && shares != 0 {
		err = unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
	}
	if err != nil {
		return err
	}
	return s.bind(op)
}
