package intercept

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/gateway"
)

// A dialFunc stands for a proxy's dial to a port. The proxy accepts the request if it returns nil.
type dialFunc func(ctx context.Context, port uint16) error

// relay answers the machine's TCP requests with the results of dial, until the test ends.
func (r rig) relay(backlog int, dial dialFunc) {
	in := r.intercept("tcp", api.InterceptConfig{Backlog: backlog})
	go func() {
		for p, err := in.Next(); err == nil; p, err = in.Next() {
			go func() {
				defer p.Refuse()
				if dial(p.Context(), p.Destination().Port()) == nil {
					p.Accept()
				}
			}()
		}
	}()
}

// heldDials are the dials of a proxy, which wait until the test ends them. Each has its own port.
type heldDials struct {
	rig
	lastPort  uint16
	clients   map[uint16]context.CancelFunc
	connected atomic.Int32

	mu      sync.Mutex
	waiting map[uint16]chan<- error
}

func holdDials(r rig) *heldDials {
	return &heldDials{rig: r, clients: map[uint16]context.CancelFunc{}, waiting: map[uint16]chan<- error{}}
}

func (h *heldDials) dial(ctx context.Context, port uint16) (err error) {
	result := make(chan error)
	h.mu.Lock()
	h.waiting[port] = result
	h.mu.Unlock()
	select {
	case err = <-result:
	case <-ctx.Done():
		err = ctx.Err()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.waiting, port)
	return err
}

// settle returns the waiting dials. All other clients give up, so that no repeated SYN interferes.
func (h *heldDials) settle() map[uint16]chan<- error {
	time.Sleep(100 * time.Millisecond)
	h.mu.Lock()
	defer h.mu.Unlock()
	for port, cancel := range h.clients {
		if h.waiting[port] == nil {
			cancel()
		}
	}
	return maps.Clone(h.waiting)
}

// burst lets the waiting dials become stale, and starts n clients. It returns the old dials that
// still wait then, the oldest first, and the number of new ones.
func (h *heldDials) burst(n int) (old []chan<- error, admitted int) {
	time.Sleep(2500 * time.Millisecond)
	first := h.lastPort + 1
	for range n {
		h.lastPort++
		ctx, cancel := context.WithCancel(h.Context())
		h.clients[h.lastPort] = cancel
		to := netip.AddrPortFrom(h.remote, h.lastPort)
		go func() {
			if _, err := h.machine.DialContext(ctx, "tcp", to.String()); err == nil {
				h.connected.Add(1)
			}
		}()
		time.Sleep(time.Millisecond / 2) // no queue of the link overflows
	}
	waiting := h.settle()
	for _, port := range slices.Sorted(maps.Keys(waiting)) {
		if port < first {
			old = append(old, waiting[port])
		}
	}
	return old, len(waiting) - len(old)
}

// expectSpared sends a burst into a backlog, and returns the dials that have kept their places.
func (h *heldDials) expectSpared(when string, backlog, want int) []chan<- error {
	h.Helper()
	spared, admitted := h.burst(backlog)
	if len(spared) != want || admitted != backlog-want {
		h.Fatalf("%s, %d dials stay and %d new ones begin; want %d and %d", when, len(spared), admitted, want, backlog-want)
	}
	return spared
}

// testSparedShares takes an empty backlog to each of its bounds, and back.
func (h *heldDials) testSparedShares(backlog, least, most int) {
	h.expectSpared("in an empty backlog", backlog, 0)
	h.expectSpared("among dead dials", backlog, least)
	for _, slow := range h.expectSpared("in the next burst", backlog, least) {
		slow <- nil
	}
	if h.settle(); int(h.connected.Load()) != least {
		h.Fatalf("%d of %d spared dials have connected", h.connected.Load(), least)
	}
	for _, dead := range h.expectSpared("after slow dials have succeeded", backlog, most) {
		dead <- syscall.EHOSTUNREACH
	}
	h.settle()
	h.expectSpared("after slow dials have failed", backlog, least)
}

// An eighth of the backlog never gives way to its own peer, and half always does.
func TestSparedShares(t *testing.T) {
	for _, test := range []struct{ backlog, least, most int }{{32, 4, 16}, {4, 1, 2}} {
		t.Run(fmt.Sprint(test.backlog), func(t *testing.T) {
			eachRig(t, func(r rig) {
				h := holdDials(r)
				r.relay(test.backlog, h.dial)
				h.testSparedShares(test.backlog, test.least, test.most)
			})
		})
	}
}

func TestSparedSharesOfGateway(t *testing.T) {
	for _, cores := range []int{1, 4} {
		t.Run(fmt.Sprint(cores, "-cores"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := newLink()
				guest := open(t, ringtail.Config{Addrs: prefixes("192.0.2.7/32")}, a)
				host := open(t, ringtail.Config{Cores: cores}, b)
				h := holdDials(rig{T: t, family: families[0], machine: guest.Net()})
				g := gateway.Gateway{Dial: func(ctx context.Context, f *gateway.Flow) (net.Conn, error) {
					if err := h.dial(ctx, f.Destination.Port()); err != nil {
						return nil, err
					}
					target, _ := net.Pipe()
					return target, nil
				}}
				go g.Serve(t.Context(), host)
				h.testSparedShares(1024, 128, 512)
			})
		})
	}
}

// A spared request still gives way to a peer that has less than its share.
func TestSparedRequestsStayFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newWire(t), families[0]
		in := must(w.proxy.Intercept("udp", api.InterceptConfig{Backlog: 2}))
		request := func(from string) *api.PendingConn {
			w.send(packet(netip.MustParseAddrPort(from), f.far(0), protoUDP, nil))
			return must(in.Next())
		}
		spared := request("192.0.2.7:1")
		request("192.0.2.7:2")
		time.Sleep(3 * time.Second)
		request("192.0.2.7:3")
		synctest.Wait()
		expectError(t, "after a request of the same peer", spared.Context().Err(), nil)
		request("192.0.2.8:1")
		synctest.Wait()
		expectError(t, "after a request of another peer", spared.Context().Err(), context.Canceled)
	})
}

// Only dials are spared. A client that never completes its handshake gives way, even if its request
// was spared before.
func TestVanishedClientsAreNotSpared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newWire(t), families[0]
		in := must(w.proxy.Intercept("tcp", api.InterceptConfig{Backlog: 2}))
		sendSYNs := func(ports ...uint16) {
			for _, port := range ports {
				w.send(ipPacket(f.client, f.remote, protoTCP, 0, syn(netip.AddrPortFrom(f.client, port), f.far(0))))
			}
		}
		sendSYNs(1, 2)
		spared, _ := must(in.Next()), must(in.Next())
		time.Sleep(3 * time.Second)
		sendSYNs(3)
		fresh := must(in.Next())
		go spared.Accept()
		go fresh.Accept()
		time.Sleep(4 * time.Second)
		sendSYNs(4, 5)
		synctest.Wait()
		expectError(t, "the handshake after a slow dial", spared.Context().Err(), context.Canceled)
		expectError(t, "the handshake after a fast dial", fresh.Context().Err(), context.Canceled)
	})
}

// After a burst, the repeated SYNs of its clients must not keep evicting all later dials.
func TestSlowDialsRecoverFromBurst(t *testing.T) {
	eachRig(t, func(r rig) {
		const backlog, dialTime = 16, 3 * time.Second
		r.relay(backlog, func(ctx context.Context, _ uint16) error {
			select {
			case <-time.After(dialTime):
			case <-ctx.Done():
			}
			return ctx.Err()
		})
		var clients sync.WaitGroup
		var failed atomic.Int32
		start := func(n int, pause time.Duration) {
			for range n {
				clients.Go(func() {
					if dial(r.machine, r.far(0)) != nil {
						failed.Add(1)
					}
				})
				time.Sleep(pause)
			}
		}
		const overload, halfLoad = dialTime / (2 * backlog), 2 * dialTime / backlog
		start(6*backlog, overload)
		start(4*backlog, halfLoad)
		failed.Store(0)
		start(2*backlog, halfLoad)
		if clients.Wait(); failed.Load() != 0 {
			r.Errorf("%d dials have failed, long after the burst", failed.Load())
		}
	})
}
