package gateway

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// refusingPort returns a port that refuses all datagrams, and that no other program can take: its
// socket is connected to itself.
func refusingPort(t *testing.T, ip string) netip.AddrPort {
	c := must(net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)}))
	t.Cleanup(func() { c.Close() })
	control(c, func(fd int) { must(0, unix.Connect(fd, must(unix.Getsockname(fd)))) })
	return c.LocalAddr().(*net.UDPAddr).AddrPort()
}

// The owner of a target may have asked for other control messages, which precede the error.
func TestRefusalBehindOtherMessages(t *testing.T) {
	for _, test := range []struct{ network, ip string }{{"udp4", "127.0.0.1"}, {"udp", "127.0.0.1"}, {"udp6", "::1"}} {
		t.Run(test.network, func(t *testing.T) {
			testenv.NeedLoopback(t, test.ip)
			to, c := refusingPort(t, test.ip), must(net.ListenUDP(test.network, nil))
			defer c.Close()
			control(c, func(fd int) {
				must(0, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMP, 1))
				must(0, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPING, unix.SOF_TIMESTAMPING_SOFTWARE))
				for _, o := range []int{
					unix.IPV6_RECVPKTINFO, unix.IPV6_RECVHOPLIMIT, unix.IPV6_RECVTCLASS, unix.IPV6_2292PKTINFO, unix.IPV6_2292HOPLIMIT,
				} {
					unix.SetsockoptInt(fd, unix.SOL_IPV6, o, 1) // fails on a socket of IPv4
				}
			})
			var refused []netip.AddrPort
			s := share(c, func(_ []byte, to netip.AddrPort, _ error) {
				refused = append(refused, netip.AddrPortFrom(to.Addr().Unmap(), to.Port()))
			})
			must(0, s.writeTo([]byte("?"), to))
			c.SetReadDeadline(time.Now().Add(testenv.Patience))
			c.Read(make([]byte, 1)) // fails once the error has arrived
			if s.takeErrors(); !slices.Equal(refused, []netip.AddrPort{to}) {
				t.Errorf("%v are reported as refused, want %v", refused, to)
			}
		})
	}
}

// notPollable returns a socket on which Go fails every read until a datagram arrives. When Go began
// to poll it, it had an ICMP error and a full send buffer.
func notPollable(t *testing.T) *net.UDPConn {
	loopback := [4]byte{127, 0, 0, 1}
	fd := must(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0))
	f := os.NewFile(uintptr(fd), "udp")
	defer f.Close()
	must(0, unix.Bind(fd, &unix.SockaddrInet4{Addr: loopback}))
	must(0, unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_RECVERR, 1))
	must(0, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, 4096))
	to := &unix.SockaddrInet4{Addr: loopback, Port: int(refusingPort(t, "127.0.0.1").Port())}
	must(0, unix.Sendto(fd, nil, 0, to))
	testenv.WaitUntil(t, "the datagram is refused", func() bool { return must(unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)) != 0 })
	must(0, unix.Sendto(fd, make([]byte, 8192), unix.MSG_MORE, to)) // stays in the buffer

	c := must(net.FilePacketConn(f)).(*net.UDPConn)
	t.Cleanup(func() { c.Close() })
	c.SetReadDeadline(time.Now().Add(testenv.Patience))
	_, err := c.Read(make([]byte, 1))
	if _, isErrno := errors.AsType[syscall.Errno](err); isErrno || err == nil || os.IsTimeout(err) {
		t.Fatalf("a read returns %v, so readEach may no longer need its pause", err)
	}
	return c
}

// A reader that spins would stop the virtual clock, until the socket's deadline ends it in real time.
func TestReaderPausesWhileNotPollable(t *testing.T) {
	c := notPollable(t)
	server := must(net.Dial("udp", c.LocalAddr().String()))
	defer server.Close()
	synctest.Test(t, func(t *testing.T) {
		defer time.AfterFunc(time.Second, func() { server.Write([]byte("late")) }).Stop()
		var got string
		err := machineTarget(c, refuseNothing).read(func(r run) error {
			got = string(r.data)
			return net.ErrClosed
		})
		if got != "late" {
			t.Errorf("the reader has got %q, and ended with %v", got, err)
		}
	})
}
