package stack

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"golang.org/x/sys/unix"
)

// The kernel comes from the same port again with a lower sequence number, as after a restart, while the host is in
// TIME-WAIT. It gets a connection, from a listener and from an interceptor, and the old one keeps its unread bytes.
func TestKernelReopensTimeWait(t *testing.T) {
	needs(t)
	test := func(t *testing.T, cfg Config) {
		ns := netlab.New(t).Namespace("a")
		cfg.NoAddressCheck = true
		h := host(t, cfg, "server", openTAP(t, ns, "rt0?host=10.77.0.1/24&host=fd77::1/64"), "10.77.0.2/24", "fd77::2/64")
		ns.Run("ip", "route", "add", "198.51.100.7", "via", "10.77.0.2")
		ns.Run("ip", "route", "add", "2001:db8::7", "via", "fd77::2")
		l, in := listen(t, h, api.TCP, "[::]:80"), startIntercept(t, h, api.TCP, api.InterceptConfig{})
		for timestamps := range 2 {
			ns.Run("sysctl", "-w", fmt.Sprint("net.ipv4.tcp_timestamps=", timestamps))
			for to, l := range map[string]api.Socket{"10.77.0.2:80": l, "[fd77::2]:80": l, "198.51.100.7:80": in, "[2001:db8::7]:80": in} {
				connect := func(isn int) api.Socket {
					done := make(chan error, 1)
					go func() { done <- ns.Do(func() error { return visit(t, 4000+timestamps, isn, to) }) }()
					r := ok(t, h, api.Request{Kind: api.KindAccept, Sock: l})
					if l == in {
						ok(t, h, api.Request{Kind: api.KindConnect, Sock: r.NewSock, Addr: r.Peer})
					}
					ok(t, h, api.Request{Kind: api.KindShutdown, Sock: r.NewSock, How: api.ShutWrite})
					if err := <-done; err != nil {
						t.Fatalf("%s, timestamps %d: %v", to, timestamps, err)
					}
					return r.NewSock
				}
				for _, s := range []api.Socket{connect(2_000_000), connect(1_000_000)} {
					if got := readAll(t, h, s); string(got) != "bye" {
						t.Errorf("%s, timestamps %d: read %q", to, timestamps, got)
					}
					closeSocket(t, h, s)
				}
			}
		}
	}
	forEachProcessor(t, test)
	t.Run("foreign", func(t *testing.T) { test(t, Config{Foreign: true}) })
}

// visit connects from a port of the kernel with an initial sequence number, waits for the end of the stream, and
// answers.
func visit(t *testing.T, port, isn int, to string) (err error) {
	from := netip.MustParseAddr("10.77.0.1")
	if netip.MustParseAddrPort(to).Addr().Is6() {
		from = netip.MustParseAddr("fd77::1")
	}
	d := net.Dialer{Timeout: timers.TimeWait / 2, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, uint16(port)))}
	d.SetMultipathTCP(false)
	d.Control = func(_, _ string, c syscall.RawConn) (err error) {
		const sendQueue = 2 // TCP_SEND_QUEUE
		c.Control(func(fd uintptr) {
			for _, o := range [][2]int{{unix.TCP_REPAIR, 1}, {unix.TCP_REPAIR_QUEUE, sendQueue}, {unix.TCP_QUEUE_SEQ, isn}, {unix.TCP_REPAIR, 0}} {
				err = errors.Join(err, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, o[0], o[1]))
			}
		})
		return err
	}
	var c net.Conn
	testenv.WaitUntil(t, "the kernel's last connection has ended", func() bool {
		c, err = d.Dial("tcp", to)
		return !errors.Is(err, syscall.EADDRINUSE)
	})
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err = io.ReadAll(c); err == nil {
		_, err = c.Write([]byte("bye"))
	}
	return err
}
