package steer

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/inline"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"go.uber.org/goleak"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/arp"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const nic = gv.Loopback + 1

var (
	hostAddr = tcpip.AddrFrom4([4]byte{10, 0, 0, 1})
	peerAddr = tcpip.AddrFrom4([4]byte{10, 0, 0, 2})
)

// A core is a gVisor stack with a bridge, as a Member of a Group. It implements Core. Its time stands still.
type core struct {
	*Member
	processor inline.Processor
	t         *testing.T
	stack     *stack.Stack
	clock     *timers.Clock
	br        *bridge.Bridge
	woken     bool
	posted    []func()
	doubts    func() bool // makes MayHaveBoundSocket return false; may be nil
}

func (c *core) HasFlow(stack.TransportEndpointID) bool { return false }
func (c *core) HasSentCookies(uint16) bool             { return false }
func (c *core) Reopen(iplayer.Arrival) bool            { return false }
func (c *core) ProcessTCP()                            { c.processor.Process() }
func (c *core) Wake()                                  { c.woken = true }
func (c *core) Post(f func())                          { c.posted = append(c.posted, f) }

func (c *core) MayHaveBoundSocket(*offload.Headers) bool  { return c.doubts == nil || !c.doubts() }
func (c *core) MayBeElsewhere(iplayer.Arrival, bool) bool { return true }

func (c *core) HasSocket(p iplayer.Arrival, forListener bool) bool {
	ep := c.stack.FindTransportEndpoint(p.NetworkProtocolNumber, p.Transport, p.ID, p.NIC)
	return ep != nil && (forListener || p.Transport != tcp.ProtocolNumber || iplayer.IsConnected(ep))
}

// A network is the cores of a host, and a peer with one core at the other end of a wire.
type network struct {
	cores []*core
	peer  *core
}

func newNetwork(t *testing.T, cores, queues int) network {
	near, far := newWire(t, queues)
	return network{newCores(t, near, cores, hostAddr), newCores(t, far, 1, peerAddr)[0]}
}

func newWire(t *testing.T, queues int) (near, far hal.Device) {
	near, far, err := loopback.Pair(loopback.Config{Queues: queues})
	must(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

func newCores(t *testing.T, d hal.Device, n int, addr tcpip.Address) (cores []*core) {
	g := NewGroup(n, nil)
	for k, view := range g.Views(d) {
		c, ip := &core{Member: g.Member(k), t: t}, new(iplayer.Wrapper)
		c.clock = timers.New(timers.Config{Now: func() time.Time { return time.Unix(1e9, 0) }})
		c.stack = stack.New(stack.Options{
			NetworkProtocols:   []stack.NetworkProtocolFactory{ip.Wrap(ipv4.NewProtocol), arp.NewProtocol},
			TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol, udp.NewProtocol},
			Clock:              c.clock.ForStack(),
		})
		c.Attach(c, c.stack, ip)
		c.processor = inline.Barrier(c.stack)
		var err error
		c.br, err = c.NewBridge(view, bridge.Options{})
		must(t, err)
		t.Cleanup(func() { c.Close(); c.processor.Close(); c.stack.Destroy(); c.br.Discard() })
		prefix := netip.PrefixFrom(gv.IP(addr), 24)
		must(t, gv.Errno(c.stack.CreateNIC(nic, c.br)))
		must(t, gv.Errno(c.stack.AddProtocolAddress(nic, gv.ProtocolAddress(prefix), stack.AddressProperties{})))
		c.stack.AddRoute(tcpip.Route{Destination: gv.Subnet(prefix), NIC: nic})
		cores = append(cores, c)
	}
	return cores
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// turn does what a core's turn does. It drains the inbox only after Wake.
func (c *core) turn() {
	_, err := c.br.Receive(64, false)
	must(c.t, err)
	c.Flush()
	if c.woken {
		c.woken = c.Drain(64)
	}
	c.clock.Run(256)
	posted := c.posted
	c.posted = nil
	for _, f := range posted {
		f()
	}
	c.ProcessTCP()
	_, err = c.br.Flush()
	must(c.t, err)
}

// run runs enough turns for an ARP request and a handshake whose packets visit every core.
func (n network) run() {
	for range 30 {
		n.peer.turn()
		for _, c := range n.cores {
			c.turn()
		}
	}
}

// passed returns how many packets the cores have passed to each other.
func (n network) passed() (sum uint64) {
	for _, c := range n.cores {
		sum += c.Passed()
	}
	return sum
}

// socket returns an endpoint that may share its port. It is bound to at, unless that has no port.
func (c *core) socket(transport tcpip.TransportProtocolNumber, at tcpip.FullAddress) tcpip.Endpoint {
	ep, err := c.stack.NewEndpoint(transport, ipv4.ProtocolNumber, new(waiter.Queue))
	must(c.t, gv.Errno(err))
	c.t.Cleanup(ep.Close)
	if at.Port != 0 {
		ep.SocketOptions().SetReuseAddress(true)
		must(c.t, gv.Errno(ep.Bind(at)))
	}
	return ep
}

func sendTo(t *testing.T, ep tcpip.Endpoint, addr tcpip.Address, port uint16, text string) {
	t.Helper()
	_, err := ep.Write(strings.NewReader(text), tcpip.WriteOptions{To: &tcpip.FullAddress{Addr: addr, Port: port}})
	must(t, gv.Errno(err))
}

// received returns all datagrams that an endpoint has, one after the other.
func received(ep tcpip.Endpoint) string {
	var all bytes.Buffer
	for {
		if _, err := ep.Read(&all, tcpip.ReadOptions{}); err != nil {
			return all.String()
		}
	}
}
