package directcalls

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The host under test and its peer listen on these addresses.
const ownAddr, peerAddr = "10.0.0.3:7", "10.0.0.1:7"

// A polledDevice counts as a NIC, because its queues have to be polled.
type polledDevice struct{ hal.Device }

type polledQueue struct{ hal.RxQueue }

func (d polledDevice) Unwrap() hal.Device         { return d.Device }
func (q polledQueue) Unwrap() hal.RxQueue         { return q.RxQueue }
func (q polledQueue) Look() (bool, time.Duration) { return false, time.Millisecond }

func (d polledDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return polledQueue{rx}, tx, err
}

// openPair returns the host under test, which has so many cores, and its peer. The former also has
// the address 10.0.0.4.
func openPair(t *testing.T, cores int) (own, peer *ringtail.Host) {
	a, b, err := loopback.Pair(loopback.Config{Queues: cores, NoGSO: true, Frames: 4096})
	check(err)
	open := func(cores int, d hal.Device, addrs ...string) *ringtail.Host {
		cfg := ringtail.Config{Cores: cores, Device: d, NoAddressCheck: true}
		for _, a := range addrs {
			cfg.Addrs = append(cfg.Addrs, netip.MustParsePrefix(a))
		}
		host := must(ringtail.Open(cfg))
		t.Cleanup(func() { host.Close() })
		return host
	}
	return open(cores, polledDevice{a}, "10.0.0.3/24", "10.0.0.4/24"), open(1, b, "10.0.0.1/24")
}

// onCores runs a test on one core and on two.
func onCores(t *testing.T, test func(t *testing.T, own, peer *ringtail.Host)) {
	for _, cores := range []int{1, 2} {
		t.Run(fmt.Sprint("cores=", cores), func(t *testing.T) {
			own, peer := openPair(t, cores)
			test(t, own, peer)
		})
	}
}

// A connector returns both ends of a new connection. c belongs to the host under test.
type connector func() (c, far *api.Conn)

// onConns is onCores with accepted connections, and with dialed ones.
func onConns(t *testing.T, test func(t *testing.T, own *ringtail.Host, connect connector)) {
	t.Run("accepted", func(t *testing.T) {
		onCores(t, func(t *testing.T, own, peer *ringtail.Host) {
			connect := connectTo(own, peer, ownAddr)
			test(t, own, func() (c, far *api.Conn) {
				far, c = connect()
				return c, far
			})
		})
	})
	t.Run("dialed", func(t *testing.T) {
		onCores(t, func(t *testing.T, own, peer *ringtail.Host) { test(t, own, connectTo(peer, own, peerAddr)) })
	})
}

// connectTo listens on the server, and returns a function that dials it from the client.
func connectTo(server, client *ringtail.Host, addr string) func() (dialed, accepted *api.Conn) {
	ln := must(server.Net().Listen("tcp", addr))
	return func() (dialed, accepted *api.Conn) {
		return must(client.Net().Dial("tcp", addr)).(*api.Conn), must(ln.Accept()).(*api.Conn)
	}
}

func patience() time.Time { return time.Now().Add(testenv.Patience) }

// must and check are for the calls that fail only if the test is wrong.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
