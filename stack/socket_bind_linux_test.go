package stack_test

import (
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/internal/testutil/transporttest"
	"github.com/ringtail-net/ringtail/kernel"
	"github.com/ringtail-net/ringtail/stack"
)

// A second socket binds to a port that is in use, and then listens. Both TCPs, on one core and on
// several, must return what the kernel returns.
func TestSecondBindAgainstTheKernel(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	ns := netlab.New(t).Namespace("a")
	want := secondBinds(t, transporttest.Place(kernel.New(), ns.Do), true)
	for _, tcp := range []string{stack.TCPRingtail, stack.TCPGVisor} {
		for _, cores := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s/cores=%d", tcp, cores), func(t *testing.T) {
				dev, far, err := loopback.Pair(loopback.Config{Queues: cores})
				check(t, err)
				defer far.Close()
				addrs := []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}
				host, err := stack.New(stack.Config{
					TCP: tcp, Cores: cores, NoAddressCheck: true,
					Interfaces: []stack.Interface{{Device: dev, Addrs: addrs}},
				})
				check(t, err)
				for i, got := range secondBinds(t, host, false) {
					if got != want[i] {
						t.Errorf("%s: %s, but the kernel: %s", got.name, got.outcome, want[i].outcome)
					}
				}
			})
		}
	}
}

// An address is where a socket binds, with the socket's IP versions.
type address struct {
	stream, datagram api.Network
	ip               string
}

var (
	loopback4 = address{api.TCP4, api.UDP4, "127.0.0.1"}
	wildcard4 = address{api.TCP4, api.UDP4, "0.0.0.0"}
	dualStack = address{api.TCP, api.UDP, "::"}
	wildcard6 = address{api.TCP6, api.UDP6, "::"}

	// reuseOptions are the three states of api.ReuseAddr.
	reuseOptions = [][]api.Option{nil, {api.ReuseAddr(false)}, {api.ReuseAddr(true)}}
)

// closedDial is the one holder for which a host's default differs from the kernel's: its port is
// free as if the socket had had api.ReuseAddr.
const closedDial = "bound, dialed and in TIME-WAIT"

// holders are the ways in which a new socket comes to hold a port. Each returns the port.
var holders = []struct {
	name     string
	datagram bool
	hold     func(r *run, s api.QD, at address) uint16
}{
	{"UDP", true, (*run).bind},
	{"bound", false, (*run).bind},
	{"listening", false, (*run).listen},
	{"closed", false, func(r *run, s api.QD, at address) uint16 {
		port := r.listen(s, at)
		r.close(s)
		return port
	}},
	{"dialed", false, func(r *run, s api.QD, _ address) uint16 {
		r.connect(s, r.server, r.serverPort)
		return r.portOf(s)
	}},
	{"bound and dialed", false, func(r *run, s api.QD, at address) uint16 {
		port := r.bind(s, at)
		r.connect(s, r.server, r.serverPort)
		return port
	}},
	{closedDial, false, func(r *run, s api.QD, at address) uint16 {
		port := r.bind(s, at)
		r.closeFirst(s, r.connect(s, r.server, r.serverPort))
		return port
	}},
	{"accepted", false, func(r *run, s api.QD, at address) uint16 {
		port := r.listen(s, at)
		r.connect(r.client(), s, port)
		r.close(s)
		return port
	}},
	{"accepted and in TIME-WAIT", false, func(r *run, s api.QD, at address) uint16 {
		port, client := r.listen(s, at), r.client()
		r.closeFirst(r.connect(client, s, port), client)
		r.close(s)
		return port
	}},
}

type result struct{ name, outcome string }

// secondBinds returns the results of all cases on a transport, which it closes.
func secondBinds(t *testing.T, transport api.Transport, isKernel bool) (results []result) {
	r := &run{t: t, lib: api.New(transport, api.Config{}), lastPort: 2000}
	defer r.lib.Exit()
	r.server = r.socket(api.TCP4)
	r.serverPort = r.listen(r.server, loopback4)
	for _, h := range holders {
		for _, at := range []address{loopback4, wildcard4, dualStack} {
			for _, options := range reuseOptions {
				holder := r.socket(at.network(h.datagram), options...)
				if isKernel && h.name == closedDial && options == nil {
					check(t, r.lib.SetOption(holder, api.ReuseAddr(true)))
				}
				port := h.hold(r, holder, at)
				for _, second := range []address{loopback4, wildcard4, dualStack, wildcard6} {
					for _, secondOptions := range reuseOptions {
						s := r.socket(second.network(h.datagram), secondOptions...)
						results = append(results, result{
							name:    fmt.Sprintf("%s at %v %v, then %v %v", h.name, at, options, second, secondOptions),
							outcome: r.trySecond(s, second.withPort(port), h.datagram),
						})
						r.close(s)
					}
				}
			}
		}
	}
	return results
}

func (a address) network(datagram bool) api.Network {
	if datagram {
		return a.datagram
	}
	return a.stream
}

func (a address) withPort(port uint16) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr(a.ip), port)
}

// A run executes the cases on one transport.
type run struct {
	t          *testing.T
	lib        *api.LibOS
	server     api.QD // the listener that holders dial
	serverPort uint16
	lastPort   uint16 // below the ephemeral ports, so that no two cases share a port by chance
}

func (r *run) trySecond(s api.QD, at netip.AddrPort, datagram bool) string {
	err := r.lib.Bind(s, at)
	if errors.Is(err, syscall.EADDRINUSE) {
		return "the bind fails"
	}
	check(r.t, err)
	if datagram {
		return "it is bound"
	}
	err = r.lib.Listen(s, 1)
	if errors.Is(err, syscall.EADDRINUSE) {
		return "the listen fails"
	}
	check(r.t, err)
	return "it listens"
}

func (r *run) socket(n api.Network, options ...api.Option) api.QD {
	s, err := r.lib.Socket(n)
	check(r.t, err)
	for _, o := range options {
		check(r.t, r.lib.SetOption(s, o))
	}
	return s
}

func (r *run) client() api.QD {
	s := r.socket(api.TCP4)
	r.bind(s, loopback4)
	return s
}

func (r *run) bind(s api.QD, at address) uint16 {
	r.lastPort++
	check(r.t, r.lib.Bind(s, at.withPort(r.lastPort)))
	return r.lastPort
}

func (r *run) listen(s api.QD, at address) uint16 {
	port := r.bind(s, at)
	check(r.t, r.lib.Listen(s, 8))
	return port
}

// connect connects s to a listener, and returns the accepted socket.
func (r *run) connect(s, listener api.QD, port uint16) api.QD {
	r.wait(r.lib.Connect(s, loopback4.withPort(port)))
	return r.wait(r.lib.Accept(listener)).New
}

// closeFirst closes a connection so that the end s is left in TIME-WAIT.
func (r *run) closeFirst(s, peer api.QD) {
	r.close(s)
	r.wait(r.lib.Pop(peer))
	r.close(peer)
}

func (r *run) close(s api.QD) { check(r.t, r.lib.Close(s)) }

func (r *run) portOf(s api.QD) uint16 {
	at, err := r.lib.LocalAddr(s)
	check(r.t, err)
	return at.Port()
}

func (r *run) wait(token api.Token, err error) api.Completion {
	check(r.t, err)
	c, err := r.lib.Wait(r.t.Context(), token)
	check(r.t, err)
	check(r.t, c.Err)
	return c
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
