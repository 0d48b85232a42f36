package host_test

import (
	"context"
	"errors"
	"flag"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Discovery on a LAN needs no default route. A host on the kernel's address has the kernel's routes,
// so its socket then needs a source address, as Linux's own does.
func TestLimitedBroadcastOnEveryDevice(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		feature, flags, source string
		needsSource            bool
	}{
		{"tap", "--hal kernel:", "10.99.0.2", true},
		{"packet", "--hal packet:s0 --addr 10.99.0.3/24 --cores 2", "10.99.0.3", false},
		{"packet", "--hal packet:s0 --addr kernel", "10.99.0.2", true},
		{"afxdp", "--hal afxdp:s0 --addr 10.99.0.3/24", "10.99.0.3", false},
		{"afxdp", "--hal afxdp:s0?ignore-firewall --addr kernel", "10.99.0.2", true},
	} {
		t.Run(test.flags, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, test.feature, netlab.Available())
			lab := netlab.New(t)
			here, there := lab.Namespace("here"), lab.Namespace("there")
			lab.Veth(
				netlab.Port{NS: here, Name: "s0", Addrs: []string{"10.99.0.2/24"}},
				netlab.Port{NS: there, Name: "c0", Addrs: []string{"10.99.0.1/24"}},
			)
			var receiver net.PacketConn
			orPanic(0, there.Do(func() (err error) { receiver, err = net.ListenPacket("udp4", ":7000"); return err }))
			defer receiver.Close()
			receiver.SetReadDeadline(time.Now().Add(testenv.Patience))

			host := openIn(t, here, test.flags)
			for _, source := range []string{"", test.source} {
				var c net.PacketConn
				orPanic(0, here.Do(func() (err error) { c, err = host.Net().ListenPacket("udp4", source+":0"); return err }))
				_, err := c.WriteTo([]byte("anyone?"), &net.UDPAddr{IP: net.IPv4bcast, Port: 7000})
				if source == "" && test.needsSource {
					if !errors.Is(err, syscall.ENETUNREACH) {
						t.Errorf("without a source, the write returns %v", err)
					}
					continue
				}
				if err != nil {
					t.Fatalf("from %q: %v", source, err)
				}
				if _, from, err := receiver.ReadFrom(make([]byte, 9)); err != nil || !strings.HasPrefix(from.String(), test.source+":") {
					t.Errorf("from %q: the datagram comes from %v: %v", source, from, err)
				}
			}
		})
	}
}

// openIn returns a host in a namespace that is ready, and is closed with the test.
func openIn(t *testing.T, ns *netlab.Namespace, flags string) (host *ringtail.Host) {
	cfg := ringtail.Config{NoAddressCheck: true}
	set := flag.NewFlagSet("", flag.ContinueOnError)
	cfg.RegisterAllFlags("", set)
	orPanic(0, set.Parse(strings.Fields(flags)))
	orPanic(0, ns.Do(func() (err error) { host, err = ringtail.Open(cfg); return err }))
	t.Cleanup(func() { host.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	orPanic(0, host.Ready(ctx))
	return host
}
