package stack

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// All cores at once bind, dial, intercept and close, and compete for a few ports. Each round has
// new ports, because a dial takes another path once its port has been bound. The dials go to the
// loopback address, which is where an interceptor binds.
func TestCoresGiveOutNoPortTwice(t *testing.T) {
	const ports, steps = 8, 12
	rounds := testenv.Size(30, 50, 1000)
	synctest.Test(t, func(t *testing.T) {
		h, _ := layouts[0].pair(t, Config{})
		for _, at := range []string{"127.0.0.1:80", "127.0.0.1:81"} {
			ok(t, h, api.Request{Kind: api.KindListen, Sock: listen(t, h, api.TCP4, at), Backlog: rounds * steps * testCores})
		}
		book := portBook{t: t, taken: map[string]int{}}
		for round := range rounds {
			first := uint16(20_004 + round*ports) // some rounds span two blocks of ports
			setPortRange(h, first, first+ports-1)
			var cores sync.WaitGroup
			for k, core := range h.all {
				rng := rand.New(rand.NewPCG(uint64(round), uint64(k)))
				cores.Go(func() {
					var open []*portUser
					for range steps {
						if len(open) > 0 && rng.IntN(4) == 0 {
							book.close(h, open[0])
							open = open[1:]
						}
						u := &portUser{s: socketOn(t, core, api.TCP4)}
						err := u.takePort(t, h, rng, first+uint16(rng.IntN(ports)))
						if err == nil {
							book.add(u)
							open = append(open, u)
							continue
						}
						if !errors.Is(err, syscall.EADDRINUSE) && !errors.Is(err, syscall.EADDRNOTAVAIL) && !errors.Is(err, syscall.EAGAIN) {
							t.Errorf("round %d, %s: %v", round, u.kind, err)
						}
						book.close(h, u)
					}
				})
			}
			cores.Wait()
			for len(book.users) > 0 {
				book.close(h, book.users[0])
			}
			synctest.Wait()
			for port := first; port < first+ports; port++ { // no port is lost either
				s := socketOf(t, h, api.TCP4)
				ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReuseAddr(false)})
				ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(netip.IPv4Unspecified(), port)})
				closeSocket(t, h, s)
			}
		}
		if t.Log(book.taken); len(book.taken) != 4 {
			t.Error("some way to take a port has never succeeded")
		}
	})
}

// A portUser is a socket that has a port.
type portUser struct {
	s          api.Socket
	kind       string
	port, peer uint16 // peer is 0 unless the socket has dialed
}

// takePort makes the socket dial, intercept, or bind to the given port or to any.
func (u *portUser) takePort(t *testing.T, h *Host, rng *rand.Rand, port uint16) error {
	do := func(r api.Request) api.Result {
		r.Sock = u.s
		return call(t, h, r)
	}
	loopback := netip.MustParseAddr("127.0.0.1")
	u.kind = []string{"dial", "dial", "dial", "dial", "bind", "bind to any port", "intercept"}[rng.IntN(7)]
	do(api.Request{Kind: api.KindOption, Opt: api.Linger(0)}) // no TIME-WAIT
	do(api.Request{Kind: api.KindOption, Opt: api.ReuseAddr(u.kind == "dial" && rng.IntN(2) == 0)})
	var r api.Result
	switch u.kind {
	case "dial":
		u.peer = uint16(80 + rng.IntN(2))
		r = do(api.Request{Kind: api.KindConnect, Addr: netip.AddrPortFrom(loopback, u.peer)})
	case "bind":
		r = do(api.Request{Kind: api.KindBind, Addr: netip.AddrPortFrom(loopback, port)})
	case "bind to any port":
		r = do(api.Request{Kind: api.KindBind, Addr: netip.AddrPortFrom(netip.IPv4Unspecified(), 0)})
	case "intercept":
		if r = do(api.Request{Kind: api.KindOption, Opt: api.InterceptConfig{}}); r.Err == nil {
			local, _ := (*private[tcpip.Endpoint](u.s.(*socket).kind.(*interceptor).requests, "ep")).GetLocalAddress()
			r.Local = netip.AddrPortFrom(loopback, local.Port)
		}
	}
	u.port = r.Local.Port()
	return r.Err
}

// A portBook lists each user from after it has got its port until before it is closed.
type portBook struct {
	t     *testing.T
	mu    sync.Mutex
	users []*portUser
	taken map[string]int // by kind
}

func (b *portBook) add(u *portUser) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, other := range b.users {
		dialsElsewhere := u.peer != 0 && other.peer != 0 && u.peer != other.peer
		if u.port == other.port && !dialsElsewhere {
			b.t.Errorf("port %d was given to %v, and then to %v", u.port, other, u)
		}
	}
	b.users = append(b.users, u)
	b.taken[u.kind]++
}

func (b *portBook) close(h *Host, u *portUser) {
	b.mu.Lock()
	b.users = slices.DeleteFunc(b.users, func(other *portUser) bool { return other == u })
	b.mu.Unlock()
	if err := call(b.t, h, api.Request{Kind: api.KindClose, Sock: u.s}).Err; err != nil {
		b.t.Error(err)
	}
}

func (u *portUser) String() string { return fmt.Sprintf("%s (peer %d)", u.kind, u.peer) }
