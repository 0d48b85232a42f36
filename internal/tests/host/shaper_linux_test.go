package host_test

import (
	"io"
	"net"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// largeBacklog matches the statistics of a qdisc that holds at least 100 kB.
var largeBacklog = regexp.MustCompile(`backlog (\d{6,}|\d{3,}K)b`)

// One peer is behind a shaper that sends next to nothing, and whose queue never overflows. Its packets stay charged to
// the host's socket for hours. Another peer is served meanwhile.
func TestShapedPeerStallsNoOther(t *testing.T) {
	for _, c := range []struct {
		name, driver, keys string
		isOwnQdisc         bool // the shaper is a class on the host's interface, and not a port of a bridge behind it
	}{
		{"packet", "packet", "", false},
		{"packet with a class", "packet", "", true},
		{"afxdp", "afxdp", "?gso=off", false},
		{"afxdp with GSO", "afxdp", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := newCoresLab(t, c.driver, 1, ringtail.Config{HAL: c.keys})
			slow := addBridgedPeer(l)
			socket := orPanic(l.host.Net().Listen("tcp", ":80"))
			senders := make([]net.Conn, 32) // their initial windows exceed the kernel's send buffer
			defer runtime.KeepAlive(senders)
			for i := range senders {
				dialFrom(l, slow, net.JoinHostPort(hostIPs[0], "80"))
				senders[i] = orPanic(socket.Accept())
			}
			shaped := l.kernel
			if c.isOwnQdisc {
				shaped = l.own
				l.own.Run("sh", "-ec", `tc qdisc add dev rt0 root handle 1: htb
					tc class add dev rt0 parent 1: classid 1:1 htb rate 8bit quantum 1514
					tc filter add dev rt0 parent 1: protocol ip u32 match ip dst 10.77.0.3 flowid 1:1`)
			} else {
				l.kernel.Run("tc", strings.Fields("qdisc add dev slow root tbf rate 8bit burst 2k limit 100m")...)
			}
			for _, sender := range senders {
				l.echoes.Go(func() { sender.Write(make([]byte, 64<<10)) })
			}
			testenv.WaitUntil(t, "the shaper holds much of the send buffer", func() bool {
				return largeBacklog.MatchString(shaped.Run("tc", "-s", "-raw", "qdisc"))
			})

			for _, ip := range hostIPs {
				echoMegabyte(l, dialFrom(l, l.kernel, net.JoinHostPort(ip, "7")))
			}
		})
	}
}

// addBridgedPeer puts a bridge behind the host's interface, and returns a second peer, 10.77.0.3, at its port "slow".
func addBridgedPeer(l *coresLab) *netlab.Namespace {
	lab := netlab.New(l.T)
	peer := lab.Namespace("slow")
	lab.Veth(netlab.Port{NS: l.kernel, Name: "slow"}, netlab.Port{NS: peer, Name: "rt0", Addrs: []string{"10.77.0.3/24"}})
	l.kernel.Run("sh", "-ec", `ip link add br0 type bridge mcast_snooping 0
		sysctl -qw net.bridge.bridge-nf-call-iptables=0 2>/dev/null || true
		ip address flush dev rt0; ip link set rt0 master br0; ip link set slow master br0; ip link set br0 up
		ip address add 10.77.0.1/24 dev br0; ip address add fd77::1/64 dev br0 nodad`)
	return peer
}

// dialFrom returns a connection of a namespace's kernel, which is closed at the end of the test.
func dialFrom(l *coresLab, ns *netlab.Namespace, address string) (c net.Conn) {
	l.Helper()
	l.check(ns.Do(func() (err error) { c, err = net.DialTimeout("tcp", address, testenv.Patience); return err }))
	l.Cleanup(func() { c.Close() })
	return c
}

// echoMegabyte sends a megabyte to an echo server, and reads it back.
func echoMegabyte(l *coresLab, c net.Conn) {
	l.Helper()
	const size = 1 << 20
	c.SetDeadline(time.Now().Add(testenv.Patience))
	go c.Write(make([]byte, size))
	_, err := io.CopyN(io.Discard, c, size)
	l.check(err)
}
