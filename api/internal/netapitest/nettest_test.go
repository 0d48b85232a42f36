package netapitest

import (
	"net"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestConn runs nettest.TestConn, the test for implementations of net.Conn.
func TestConn(t *testing.T) {
	t.Parallel()
	w, hosts := onWire(t, "10.0.0.1/24", "10.0.0.2/24")
	for _, o := range orders[:testenv.Size(1, len(orders), len(orders))] {
		t.Run(o.name, func(t *testing.T) { o.runNettest(t, w) })
	}
	checkHostsEmpty(t, hosts[:])
}

// TestConnWithLosses is TestConn with a loss of one frame in fifty. It takes long, because
// it waits for retransmissions, so the short form runs only one order.
func TestConnWithLosses(t *testing.T) {
	testenv.FullOnly(t, "retransmission timeouts")
	t.Parallel()
	some := orders[:1]
	if testenv.Long() {
		some = orders
	}
	for _, o := range some {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			wire := must1(loopback.New(loopback.Config{}))
			device := func(seed uint64) *wrap.Injector {
				return wrap.Inject(must1(wire.Device(loopback.Config{})), wrap.InjectOptions{
					Faults: wrap.Faults{Drop: 0.02, Delay: 100 * time.Microsecond, Dir: wrap.Tx}, Seed: seed,
				})
			}
			near, far := device(1), device(2)
			w, hosts := onDevices(t, "10.0.0.1/24", "10.0.0.2/24", near, far)
			o.runNettest(t, w)
			checkHostsEmpty(t, hosts[:])
			if near.Stats().Drops["tx-fault-drop"] == 0 || far.Stats().Drops["tx-fault-drop"] == 0 {
				t.Error("nothing was lost")
			}
		})
	}
}

// orders are the combinations of the end that listens, and the end that is c1 in nettest.
var orders = []connOrder{
	{"dialled by the first", false, false}, {"accepted by the first", true, false},
	{"dialled by the second", true, true}, {"accepted by the second", false, true},
}

type connOrder struct {
	name      string
	listening bool // the near end
	farFirst  bool
}

func (o connOrder) runNettest(t *testing.T, w testbed) {
	nettest.TestConn(t, func() (c1, c2 net.Conn, stop func(), err error) {
		near, far, err := pipe(w, o.listening)
		if err != nil {
			return nil, nil, nil, err
		}
		stop = func() { near.Close(); far.Close() }
		if o.farFirst {
			near, far = far, near
		}
		return near, far, stop, nil
	})
}

// pipe makes a connection. The near end listens or dials.
func pipe(w testbed, listening bool) (near, far net.Conn, err error) {
	server, client, addr := w.far, w.near, w.farAddr
	if listening {
		server, client, addr = w.near, w.far, w.nearAddr
	}
	ln, err := server.listen("tcp", at(addr, 0), 0)
	if err != nil {
		return nil, nil, err
	}
	defer ln.Close()
	dialled, err := client.dial(ctx, dialOptions{}, "tcp", ln.Addr().String())
	if err != nil {
		return nil, nil, err
	}
	accepted, err := ln.Accept()
	if err != nil {
		return nil, nil, err
	}
	if listening {
		return accepted, dialled, nil
	}
	return dialled, accepted, nil
}
