package stack_test

import (
	"net"
	"net/netip"
	"strconv"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/packet"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/stack"
)

// BenchmarkCable is [BenchmarkGoroutines] over a veth pair of the kernel, where hosts wait for
// descriptors. A goroutine also waits in Accept.
func BenchmarkCable(b *testing.B) {
	if err := netlab.Available(); err != nil {
		b.Skip(err)
	}
	for _, n := range []int{1, 4, 64} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			l, dial := cableListen(b)
			goroutines(b, n, l, dial)
		})
	}
}

func cableListen(b *testing.B) (net.Listener, dialer) {
	lab := netlab.New(b)
	ends := []netlab.Port{{NS: lab.Namespace("a"), Name: "a"}, {NS: lab.Namespace("b"), Name: "b"}}
	lab.Veth(ends[0], ends[1])
	var libs [2]*api.LibOS
	for i, end := range ends {
		var dev hal.Device
		err := end.NS.Do(func() (err error) {
			dev, err = packet.Open(packet.Config{Name: end.Name})
			return err
		})
		if err != nil {
			b.Fatal(err)
		}
		addr := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(1 + i)}), 24)
		h, err := stack.New(stack.Config{
			Interfaces:     []stack.Interface{{Device: dev, Addrs: []netip.Prefix{addr}}},
			NoAddressCheck: true,
		})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { h.Close() })
		libs[i] = api.New(h, api.Config{})
	}
	l, err := libs[1].Net().Listen("tcp", "10.0.0.2:7")
	if err != nil {
		b.Fatal(err)
	}
	return l, libs[0].Net().DialContext
}
