package devices

import (
	"context"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/plainnet"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/stackdepth"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A DNS server answers each query on a new goroutine, and loses a third of its rate if Go has to copy
// that goroutine's stack once more. The limits include the doorbell. Package net needs about 800 bytes.
func TestDatagramNeedsLittleStack(t *testing.T) {
	testenv.FullOnly(t, "a measurement on real devices")
	if testenv.Race || testing.CoverMode() != "" || runtime.GOARCH != "amd64" {
		t.Skip("the limits are for the plain frames of amd64")
	}
	for _, test := range []struct {
		name          string
		config        ringtail.Config
		netAPI, build int // the limits, in bytes
	}{
		{"own", ringtail.Config{HAL: "afxdp:near", Addrs: programAddrs, NoAddressCheck: true}, 1650, 1750},
		{"kernel", ringtail.Config{HAL: "afxdp:near?ignore-firewall", KernelAddrs: true, Cores: 1}, 1800, 1950},
	} {
		t.Run(test.name, func(t *testing.T) {
			testenv.Need(t, "afxdp", netlab.Available())
			if os.Getenv(peerVariable) == "" {
				runInLab(t, test.config)
				return
			}
			n := open(t, test.config).Net()
			conn, plain := must1(n.ListenPacket("udp", ":7")), listenPacketPlainly(t, n, "[::]:8")
			p := make([]byte, 100)
			for family, peer := range peerAddrs {
				to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(peer.Addr(), 1000))
				source := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: programAddrs[family].Addr().As16()})
				checkDatagramDepth(t, "the net API", test.netAPI, to, func() (int, error) { return conn.WriteTo(p, to) })
				checkDatagramDepth(t, "ringtail build", test.build, to, func() (int, error) {
					return plain.Send(p, source, netip.AddrPortFrom(peer.Addr(), uint16(to.Port)))
				})
			}
		})
	}
}

// checkDatagramDepth waits until a write to an address needs at most limit bytes of stack. The first writes
// need more, because they lack the neighbor or the kernel's route.
func checkDatagramDepth(t *testing.T, path string, limit int, to *net.UDPAddr, write func() (int, error)) {
	var err error
	need := 0
	defer func() { t.Logf("on %s, a write to %v needs %d bytes of stack", path, to.IP, need) }()
	testenv.WaitUntil(t, "the write needs little stack", func() bool {
		need = stackdepth.Of(func() {
			time.Sleep(time.Millisecond) // a burst would defer the doorbell
			to.Port ^= 1                 // a repeated destination would skip the route lookup
			_, err = write()
		})
		must(err)
		return need <= limit
	})
}

// A plainPacketConn is what package net calls for a UDP socket under "ringtail build".
type plainPacketConn interface {
	Open(context.Context) error
	Send(p, oob []byte, to netip.AddrPort) (int, error)
}

func listenPacketPlainly(t *testing.T, n *api.Net, address string) plainPacketConn {
	h := &plainnet.Host{
		Net:   func(context.Context) (*api.Net, error) { return n, nil },
		Links: func() []plainnet.Link { return nil },
		Now:   time.Now,
		Enter: func() func() { return func() {} },
	}
	t.Cleanup(h.CloseAll)
	c := must1(h.Socket("udp", netip.MustParseAddrPort(address), netip.AddrPort{}, 0)).(plainPacketConn)
	must(c.Open(t.Context()))
	return c
}
