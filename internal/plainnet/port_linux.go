package plainnet

import (
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
)

// ports lists the ports of a process.
type ports struct {
	mu       sync.Mutex
	reusable []*port // those with SO_REUSEPORT

	wildcards sync.Map // has a port number as a key; see Host.mayReserve
}

// A port stands between the program and the host where one socket of the program is not one socket
// of the host. With SO_REUSEPORT several sockets of the program, the members, share a port. And on a
// real host, a listener on every address also has listeners on the kernel's loopback addresses. A
// goroutine for each underlying socket passes what arrives to the members.
type port struct {
	table   *ports
	network string
	address netip.AddrPort // with the port number that was assigned
	host    io.Closer      // an *api.Listener or a *hostPacketConn
	kernel  []io.Closer    // *net.TCPListener
	cores   portCores
	now     func() time.Time

	accepted chan acceptResult // for any member; not buffered
	token    acceptToken

	reportDrop func() // warns of the first datagram that finds a member's queue full; nil for TCP

	members atomic.Pointer[[]*member] // never nil; replaced under the lock of the table

	ending sync.Once
	ended  chan struct{} // closed when the last member has left, or the host's socket has failed
	err    error         // why; set before ended is closed
}

// join returns a new *sharedListener or *sharedPacketConn. With reuse it shares a port that has the same address.
func (t *ports) join(ctx context.Context, b binding, reuse bool) (any, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.address.Addr().IsUnspecified() { // 0.0.0.0 and :: are the same
		b.address = netip.AddrPortFrom(netip.IPv4Unspecified(), b.address.Port())
	}
	var filter optiontable.GroupFilter
	b.config.Options, filter = splitGroupFilter(b.config.Options)
	for _, p := range t.reusable {
		if reuse && p.network == b.network && p.address == b.address {
			return p.joinFurther(ctx, b, filter)
		}
	}
	var cores portCores
	if reuse {
		cores = newPortCores(b)
	}
	p, err := openPort(ctx, cores.bindingOn(0, b))
	if err != nil {
		return nil, err
	}
	p.table = t
	p.cores = cores
	if reuse {
		t.reusable = append(t.reusable, p)
	}
	m := p.newMember(nil, filter)
	for _, s := range append([]io.Closer{p.host}, p.kernel...) {
		if l, ok := s.(net.Listener); ok {
			go p.accept(l)
		} else {
			go p.receive(s.(*hostPacketConn))
		}
	}
	return m, nil
}

// joinFurther returns a further member of the port. The caller holds the lock of the table.
func (p *port) joinFurther(ctx context.Context, b binding, filter optiontable.GroupFilter) (any, error) {
	socket, isNew, err := p.cores.next(ctx, b)
	if err != nil {
		return nil, err
	}
	if isNew {
		go p.receive(socket)
	}
	return p.newMember(socket, filter), nil
}

func openPort(ctx context.Context, b binding) (*port, error) {
	p := &port{network: b.network, now: b.now, accepted: make(chan acceptResult), ended: make(chan struct{})}
	p.members.Store(new([]*member))
	var err error
	if b.isTCP() {
		p.host, p.kernel, err = b.bind(ctx)
		p.token = newAcceptToken()
	} else {
		p.host, err = b.listenPacket(ctx)
		p.reportDrop = sync.OnceFunc(func() { b.warn(queueIsFull, p.address.String()) })
	}
	if err != nil {
		return nil, err
	}
	p.address = netip.AddrPortFrom(b.address.Addr(), portOf(p.host))
	return p, nil
}

// end makes the calls of all members fail with err.
func (p *port) end(err error) {
	p.ending.Do(func() {
		p.err = bare(err)
		close(p.ended)
	})
}

// leave removes a member. The last member closes the port.
func (p *port) leave(m *member) {
	t := p.table
	t.mu.Lock()
	defer t.mu.Unlock()
	members := slices.DeleteFunc(slices.Clone(*p.members.Load()), func(other *member) bool { return other == m })
	p.members.Store(&members)
	_ = p.releaseGroups(m.groups.remove(func(netip.Addr) bool { return true })) // m is closed either way
	if len(members) == 0 {
		t.reusable = slices.DeleteFunc(t.reusable, func(other *port) bool { return other == p })
		p.end(net.ErrClosed)
		closeSockets(p.host, p.kernel)
		p.cores.close()
	}
}
