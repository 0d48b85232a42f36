package api_test

import (
	"math/rand/v2"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/kernel"
)

// TestModelOnKernelSockets is [TestModel] on package kernel, in real time.
func TestModelOnKernelSockets(t *testing.T) {
	testenv.FullOnly(t, "a search on real sockets")
	if testenv.RunInChild(t) {
		return
	}
	checks, steps := 8, 300
	if testenv.Long() {
		checks, steps = 100, 500
	}
	testModel(t, checks, steps, nil, func(t *rapid.T, run func(*rapid.T, [2]*modelHost)) { run(t, hostsOnLoopback()) })
}

// loopbackNetwork is the network of the last two hosts, in the second and third byte of the address.
var loopbackNetwork = rand.Uint32()

// hostsOnLoopback makes two transports of package kernel, in a network that no run of this process has
// used before. So no port is in TIME-WAIT there.
func hostsOnLoopback() (hosts [2]*modelHost) {
	loopbackNetwork++
	n := 256 + loopbackNetwork%(250<<8) // not 127.0
	network := [4]byte{127, byte(n >> 8), byte(n)}
	for i := range hosts {
		sockets := kernel.New()
		network[3] = byte(i + 1)
		hosts[i] = &modelHost{
			lib: api.New(sockets, api.Config{Strict: true}), addr: netip.AddrFrom4(network),
			options: []api.Option{api.ReadBuffer(64 << 10), api.WriteBuffer(64 << 10)}, // many pushes find the window closed
			left: func() (all []any) {
				for _, c := range sockets.(interface{ Conns() []kernel.Conn }).Conns() {
					all = append(all, c)
				}
				return all
			},
		}
	}
	return hosts
}
