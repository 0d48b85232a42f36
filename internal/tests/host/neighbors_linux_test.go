package host_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestDialsToManyAddressesOfTheKernel(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	testenv.Slow(t, "a thousand addresses")
	forEachSubnet(t, func(t *testing.T, s subnet) {
		lab := netlab.New(t)
		own := netlab.Port{NS: lab.Namespace("own"), Name: "rt0", Queues: 2}
		kernel := netlab.Port{NS: lab.Namespace("kernel"), Name: "rt0", Queues: 2}
		for _, p := range s.neighbors {
			kernel.Addrs = append(kernel.Addrs, p.String())
		}
		lab.Veth(own, kernel)

		var host *ringtail.Host
		err := own.NS.Do(func() (err error) {
			host, err = ringtail.Open(ringtail.Config{HAL: "packet:rt0", Cores: 2, Addrs: []netip.Prefix{s.host}, NoAddressCheck: true})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		defer host.Close()
		if err := host.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		var ln net.Listener
		err = kernel.NS.Do(func() (err error) {
			ln, err = net.Listen("tcp", ":7")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		s.dialAll(t, host, ln)
	})
}
