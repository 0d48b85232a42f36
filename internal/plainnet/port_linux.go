package plainnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A binding is the request for a socket that listens.
type binding struct {
	config  api.ListenConfig
	network string
	address netip.AddrPort
	now     func() time.Time // the host's clock
}

func (b binding) isTCP() bool { return strings.HasPrefix(b.network, "tcp") }

// ports lists the ports of a process.
type ports struct {
	mu       sync.Mutex
	reusable []*port // those with SO_REUSEPORT
}

// A port stands between the program and the host where one socket of the program is not one socket of the host. With
// SO_REUSEPORT several sockets of the program, the members, share a port. And on a real host, a port on every address
// also has sockets on the kernel's loopback addresses. A goroutine for each underlying socket passes what arrives to the
// members.
type port struct {
	table   *ports
	network string
	address netip.AddrPort // with the port number that was assigned
	host    io.Closer      // an *api.Listener or an *api.PacketConn
	kernel  []io.Closer    // *net.TCPListener or *net.UDPConn
	now     func() time.Time

	accepted chan acceptResult // for any member; not buffered

	mu      sync.Mutex
	members []*member

	ending sync.Once
	ended  chan struct{} // closed when the last member has left, or the host's socket has failed
	err    error         // why; set before ended is closed
}

// join returns a new *sharedListener or *sharedPacketConn. With reuse it shares a port that has the same address.
func (t *ports) join(ctx context.Context, b binding, reuse bool, machine *Machine) (any, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.address.Addr().IsUnspecified() { // 0.0.0.0 and :: are the same
		b.address = netip.AddrPortFrom(netip.IPv4Unspecified(), b.address.Port())
	}
	for _, p := range t.reusable {
		if reuse && p.network == b.network && p.address == b.address {
			return p.newMember(), nil
		}
	}
	p, err := openPort(ctx, b, machine)
	if err != nil {
		return nil, err
	}
	p.table = t
	if reuse {
		t.reusable = append(t.reusable, p)
	}
	m := p.newMember()
	for _, s := range append([]io.Closer{p.host}, p.kernel...) {
		if l, ok := s.(net.Listener); ok {
			go p.accept(l)
		} else {
			go p.receive(s)
		}
	}
	return m, nil
}

// portAttempts is how many free ports of the host are tried until one is also free in the kernel.
const portAttempts = 8

func openPort(ctx context.Context, b binding, machine *Machine) (*port, error) {
	for attempt := 1; ; attempt++ {
		p := &port{network: b.network, now: b.now, accepted: make(chan acceptResult), ended: make(chan struct{})}
		if err := p.bindHost(ctx, b); err != nil {
			return nil, err
		}
		if machine == nil || !b.address.Addr().IsUnspecified() {
			return p, nil
		}
		err := p.bindLoopback(b)
		if errors.Is(err, syscall.EADDRINUSE) && b.address.Port() == 0 && attempt < portAttempts {
			p.closeSockets()
			continue
		}
		if err != nil { // not fatal: several hosts on one machine may serve the same port
			machine.Warn(fmt.Errorf("port %d is open on the device, but not on localhost: %w", p.address.Port(), err))
		}
		return p, nil
	}
}

func (p *port) bindHost(ctx context.Context, b binding) error {
	var number int
	if b.isTCP() {
		l, err := b.config.Listen(ctx, b.network, b.address.String())
		if err != nil {
			return err
		}
		p.host, number = l, l.Addr().(*net.TCPAddr).Port
	} else {
		c, err := b.config.ListenPacket(ctx, b.network, b.address.String())
		if err != nil {
			return err
		}
		p.host, number = c, c.LocalAddr().(*net.UDPAddr).Port
	}
	p.address = netip.AddrPortFrom(b.address.Addr(), uint16(number))
	return nil
}

// bindLoopback opens the kernel's sockets. A machine may lack a family, or have its loopback interface down.
func (p *port) bindLoopback(b binding) (failure error) {
	for _, ip := range loopbacks {
		if suffix := familySuffix(b.network); suffix == "4" && !ip.Is4() || suffix == "6" && ip.Is4() {
			continue
		}
		var s io.Closer
		var err error
		if address := netip.AddrPortFrom(ip, p.address.Port()).String(); b.isTCP() {
			s, err = (&net.ListenConfig{KeepAlive: -1}).Listen(context.Background(), "tcp", address)
		} else {
			s, err = net.ListenPacket("udp", address)
		}
		switch {
		case err == nil:
			p.kernel = append(p.kernel, s)
		case failure == nil && !errors.Is(err, syscall.EADDRNOTAVAIL) && !errors.Is(err, syscall.EAFNOSUPPORT):
			failure = err
		}
	}
	return failure
}

func (p *port) closeSockets() {
	_ = p.host.Close()
	for _, s := range p.kernel {
		_ = s.Close()
	}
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
	p.mu.Lock()
	p.members = slices.DeleteFunc(p.members, func(other *member) bool { return other == m })
	last := len(p.members) == 0
	p.mu.Unlock()
	if last {
		t.reusable = slices.DeleteFunc(t.reusable, func(other *port) bool { return other == p })
		p.end(net.ErrClosed)
		p.closeSockets()
	}
}
