package host_test

import (
	"bytes"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// With a port filter, the host and the kernel each receive their fragmented datagrams. The kernel keeps no
// fragment of the host's datagrams, and the host ignores the kernel's datagrams.
func TestPortFilterLeavesNoFragments(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "afxdp", netlab.Available())
	lab := netlab.New(t)
	here, there := lab.Namespace("here"), lab.Namespace("there")
	lab.Veth(
		netlab.Port{NS: here, Name: "s0", Addrs: []string{"10.99.0.2/24"}},
		netlab.Port{NS: there, Name: "c0", Addrs: []string{"10.99.0.1/24"}},
	)
	here.Run("sysctl", "-qw", "net.ipv4.ipfrag_time=3600") // fragments must not expire while the test waits
	cfg := ringtail.Config{HAL: "afxdp:s0?filter=udp/7000", Addrs: []netip.Prefix{netip.MustParsePrefix("10.99.0.2/24")}, NoAddressCheck: true}
	var host *ringtail.Host
	var kernels, sender net.PacketConn
	orPanic(0, here.Do(func() (err error) { host, err = ringtail.Open(cfg); return err }))
	defer host.Close()
	orPanic(0, host.Ready(t.Context()))
	hosts := orPanic(host.Net().ListenPacket("udp4", ":7000"))
	orPanic(0, here.Do(func() (err error) { kernels, err = net.ListenPacket("udp4", ":7001"); return err }))
	defer kernels.Close()
	orPanic(0, there.Do(func() (err error) { sender, err = net.ListenPacket("udp4", ":0"); return err }))
	defer sender.Close()

	sent, buf := randomBytes(3000), make([]byte, 4000)
	for _, receiver := range []net.PacketConn{kernels, hosts, kernels, hosts} {
		to := &net.UDPAddr{IP: net.IPv4(10, 99, 0, 2), Port: receiver.LocalAddr().(*net.UDPAddr).Port}
		orPanic(sender.WriteTo(sent, to))
		orPanic(0, receiver.SetReadDeadline(time.Now().Add(testenv.Patience)))
		if n, _, err := receiver.ReadFrom(buf); err != nil || !bytes.Equal(buf[:n], sent) {
			t.Fatalf("port %d has received %d bytes: %v", to.Port, n, err)
		}
	}
	testenv.WaitUntil(t, "the kernel keeps no fragments", func() bool {
		return strings.Contains(here.Run("cat", "/proc/net/sockstat"), "FRAG: inuse 0")
	})
	if udp := host.Stats().UDP; udp.UnknownPort != 0 {
		t.Errorf("the host has refused the kernel's datagrams: %+v", udp)
	}
}
