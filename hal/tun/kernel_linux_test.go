package tun_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func namespace(t *testing.T) *netlab.Namespace {
	t.Helper()
	testenv.Need(t, "tap", netlab.Available())
	return netlab.New(t).Namespace("a")
}

// The kernel and a host reach each other, by IPv4 and by IPv6, with ping and TCP.
func TestKernel(t *testing.T) { reachKernel(t, namespace(t), gso{rx: true, tx: true}) }

func TestUDPGSO(t *testing.T) {
	ns := namespace(t)
	supported := netiftest.Open(t, ns, "tun:rt9").Info().TxOffloads
	drivers := hal.Drivers()
	i := slices.IndexFunc(drivers, func(d hal.Driver) bool { return d.Name == "tun" })
	netiftest.UDPGSORule(t, ns, "tun:rt0", supported, func(s hal.Spec) (hal.Device, []hal.Fact, error) {
		dev, err := drivers[i].Open(s)
		return dev, nil, err
	})
}

// The next program on a persistent interface may not expect partial checksums, even if we never call Close.
func TestPersistentInterfaceHasOffloadsOff(t *testing.T) {
	netiftest.PersistsWithoutOffloads(t, namespace(t), "tun", "off")
}

// The descriptor is as that of Android, except that an earlier program has left offloads on.
func TestFromFDOfInterface(t *testing.T) {
	ns := namespace(t)
	leaveOffloadsOn(t, ns, 0)
	fd := attach(t, ns, unix.IFF_NO_PI)
	ns.Run("ip", "address", "add", "10.77.0.1/24", "dev", "rt0")
	ns.Run("ip", "address", "add", "fd77::1/64", "dev", "rt0", "nodad")
	ns.Run("ip", "link", "set", "rt0", "up")
	dev, err := tun.FromFD(fd, 1500)
	if err != nil {
		t.Fatal(err)
	}
	if i := dev.Info(); i.Name != "rt0" || !i.PointToPoint {
		t.Errorf("%+v", i)
	}
	reachKernelOn(t, ns, dev, gso{})
}

// An app may tell us another MTU than it has told the system.
func TestFromFDReceivesAboveItsMTU(t *testing.T) {
	ns := namespace(t)
	dev, err := tun.FromFD(attach(t, ns, unix.IFF_NO_PI), 1280)
	if err != nil {
		t.Fatal(err)
	}
	host, err := ringtail.Open(ringtail.Config{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")}})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	ns.Run("ip", "address", "add", "10.77.0.1/24", "dev", "rt0")
	ns.Run("ip", "link", "set", "rt0", "mtu", "65535", "up")
	for _, size := range []string{"1472", "65000"} {
		ns.Ping(1, "-M", "dont", "-s", size, "10.77.0.2")
	}
}

func TestFromFDRefusesInterface(t *testing.T) {
	ns := namespace(t)
	detached, err := netif.OpenTun()
	if err != nil {
		t.Fatal(err)
	}
	for remedy, fd := range map[string]int{"TUNSETIFF": detached, "without IFF_VNET_HDR": attach(t, ns, unix.IFF_NO_PI|unix.IFF_VNET_HDR)} {
		if _, err := tun.FromFD(fd, 1500); err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%v, want %q", err, remedy)
		}
	}
	if links := ns.Run("ip", "link"); strings.Contains(links, "rt0") {
		t.Errorf("the descriptor is still open: %s", links)
	}
}

func TestWarnsIfUnreachable(t *testing.T) { netiftest.WarnsIfUnreachable(t, namespace(t), "tun") }

// An interface works whatever an earlier program has left. wireguard-go leaves offloads on.
func TestInterfaceOfAnotherProgram(t *testing.T) {
	for name, queues := range map[string]uint16{"one queue": 0, "several queues": unix.IFF_MULTI_QUEUE} {
		t.Run(name, func(t *testing.T) {
			ns := namespace(t)
			leaveOffloadsOn(t, ns, queues)
			reachKernel(t, ns, gso{tx: true})
		})
	}
}

// leaveOffloadsOn creates the persistent interface rt0, with offloads and an unusual header.
func leaveOffloadsOn(t *testing.T, ns *netlab.Namespace, flags uint16) {
	other := attach(t, ns, flags|unix.IFF_NO_PI|unix.IFF_VNET_HDR)
	if err := errors.Join(
		unix.IoctlSetPointerInt(other, unix.TUNSETVNETHDRSZ, 12),
		unix.IoctlSetInt(other, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4|unix.TUN_F_TSO6),
		unix.IoctlSetInt(other, unix.TUNSETPERSIST, 1), unix.Close(other),
	); err != nil {
		t.Fatal(err)
	}
}

// One more queue of an interface that is in use opens unless its packets have packet information.
func TestOpenOneMoreQueue(t *testing.T) {
	for flags, want := range map[uint16]error{unix.IFF_NO_PI: nil, 0: unix.EBUSY, unix.IFF_NO_PI | unix.IFF_VNET_HDR: nil} {
		ns := namespace(t)
		defer unix.Close(attach(t, ns, flags|unix.IFF_MULTI_QUEUE))
		dev, err := hal.Open("tun:rt0?netns=" + ns.Path())
		if err == nil {
			dev.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("beside a queue with the flags %#x: %v, want %v", flags, err, want)
		}
	}
}

// attach creates the interface rt0 as another program would, and returns its descriptor.
func attach(t *testing.T, ns *netlab.Namespace, flags uint16) (fd int) {
	t.Helper()
	req, _ := unix.NewIfreq("rt0")
	req.SetUint16(unix.IFF_TUN | flags)
	if err := ns.Do(func() (err error) {
		if fd, err = netif.OpenTun(); err != nil {
			return err
		}
		return unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}); err != nil {
		t.Fatal(err)
	}
	return fd
}

// gso says in which directions packets exceed the MTU.
type gso struct{ rx, tx bool }

// reachKernel opens a host on the interface rt0, and exchanges pings and streams with the kernel.
func reachKernel(t *testing.T, ns *netlab.Namespace, wantGSO gso) {
	reachKernelOn(t, ns, netiftest.Open(t, ns, "tun:rt0?host=10.77.0.1/24&host=fd77::1/64"), wantGSO)
}

// reachKernelOn is reachKernel for an open device.
func reachKernelOn(t *testing.T, ns *netlab.Namespace, dev hal.Device, wantGSO gso) {
	host, err := ringtail.Open(ringtail.Config{
		Device: dev,
		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24"), netip.MustParsePrefix("fd77::2/64")},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	if err := host.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	ns.WaitForIPv6()
	for _, a := range []struct{ kernel, ours string }{{"10.77.0.1", "10.77.0.2"}, {"fd77::1", "fd77::2"}} {
		ns.Run("ping", "-c", "1", "-W", testenv.PatienceSeconds, a.ours)

		ours, err := host.Net().Listen("tcp", net.JoinHostPort(a.ours, "80"))
		if err != nil {
			t.Fatal(err)
		}
		before := hal.StatsOf(dev)
		exchange(t, ours, func() (c net.Conn, err error) {
			err = ns.Do(func() error {
				c, err = net.DialTimeout("tcp", ours.Addr().String(), testenv.Patience)
				return err
			})
			return c, err
		})
		between := hal.StatsOf(dev)

		var kernels net.Listener
		if err := ns.Do(func() (err error) {
			kernels, err = net.Listen("tcp", net.JoinHostPort(a.kernel, "80"))
			return err
		}); err != nil {
			t.Fatal(err)
		}
		exchange(t, kernels, func() (net.Conn, error) { return host.Net().Dial("tcp", kernels.Addr().String()) })

		// The kernel may have read a burst before the device has counted it.
		testenv.WaitUntil(t, "the device counts all that it has sent", func() bool {
			return hal.StatsOf(dev).TxBytes-between.TxBytes >= exchanged
		})
		rx, tx := between.RxPackets-before.RxPackets, hal.StatsOf(dev).TxPackets-between.TxPackets
		if fewest := uint64(exchanged / 1500); (gso{rx < fewest, tx < fewest}) != wantGSO {
			t.Errorf("%s: %d packets from the kernel and %d to it, want GSO: %+v", a.ours, rx, tx, wantGSO)
		}
		exchangeDatagrams(t, ns, host, a.ours)
	}
	for reason, n := range hal.StatsOf(dev).Drops {
		if n > 0 {
			t.Errorf("%s: %d", reason, n)
		}
	}
}

// exchangeDatagrams lets the kernel send a UDP GSO packet, and the host echo its datagrams.
func exchangeDatagrams(t *testing.T, ns *netlab.Namespace, host *ringtail.Host, ours string) {
	t.Helper()
	const size, count = 100, 3
	server, err := host.Net().ListenPacket("udp", net.JoinHostPort(ours, "7"))
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var c net.Conn
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_UDP, unix.UDP_SEGMENT, size) })
		return err
	}}
	if err := ns.Do(func() (err error) {
		c, err = dialer.Dial("udp", server.LocalAddr().String())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(testenv.Patience))
	server.SetDeadline(time.Now().Add(testenv.Patience))
	b := make([]byte, size*count)
	c.Write(b)
	for range count {
		n, from, err := server.ReadFrom(b)
		if err == nil {
			server.WriteTo(b[:n], from)
			n, err = c.Read(b)
		}
		if n != size {
			t.Fatalf("%s: a datagram of %d bytes, %v", ours, n, err)
		}
	}
}

// exchanged is how many bytes exchange sends.
const exchanged = 1 << 20

// exchange sends a megabyte over a connection from dial to ln, and closes ln.
func exchange(t *testing.T, ln net.Listener, dial func() (net.Conn, error)) {
	t.Helper()
	defer ln.Close()
	sent := make(chan error, 1)
	go func() {
		c, err := dial()
		if err == nil {
			_, err = c.Write(make([]byte, exchanged))
			err = errors.Join(err, c.Close())
		}
		sent <- err
		if err != nil {
			ln.Close()
		}
	}()
	c, err := ln.Accept()
	if err == nil {
		var n int64
		n, err = io.Copy(io.Discard, c)
		c.Close()
		if n != exchanged {
			t.Errorf("%v: received %d of %d bytes", ln.Addr(), n, exchanged)
		}
	}
	if err := errors.Join(err, <-sent); err != nil {
		t.Fatal(err)
	}
}

// A created interface is removed by Close, one that persists stays, and one that exists is used as it is.
func TestInterface(t *testing.T) {
	ns := namespace(t)
	in := "netns=" + ns.Path()
	open := func(spec string) hal.Device {
		t.Helper()
		dev, err := hal.Open(spec + in)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { dev.Close() })
		return dev
	}
	refuse := func(spec, text string) {
		t.Helper()
		if dev, err := hal.Open(spec + in); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v, %v, want %q", spec, dev, err, text)
		}
	}
	created := open("tun:?mtu=1400&")
	if i := created.Info(); i.Name != "rt0" || i.MTU != 1400 {
		t.Errorf("%+v", i)
	}
	refuse("tun:rt0?", "in use")
	created.Close()
	if links := ns.Run("ip", "link"); strings.Contains(links, "rt0") {
		t.Errorf("Close leaves the interface: %s", links)
	}

	open("tun:rt1?persist&owner=0&").Close()
	refuse("tun:rt1?mtu=1400&", "ip link set rt1 mtu 1400")
	open("tun:rt1?host=10.77.0.1/24&").Close()
	if addrs := ns.Run("ip", "address", "show", "rt1"); strings.Contains(addrs, "10.77.0.1") {
		t.Errorf("Close leaves the address: %s", addrs)
	}
	ns.Run("ip", "tuntap", "add", "rt2", "mode", "tap")
	refuse("tun:rt2?", "not a TUN")
}

// The error of a device whose interface was deleted names the remedy.
func TestInterfaceDeleted(t *testing.T) {
	ns := namespace(t)
	dev, err := hal.Open("tun:rt0?netns=" + ns.Path())
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	rx, _, err := dev.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ns.Run("ip", "link", "del", "rt0")
	deadline, fs := time.Now().Add(testenv.Patience), make([]hal.Frame, 8)
	for err == nil && time.Now().Before(deadline) {
		var n int
		if n, err = rx.Rx(fs); err == nil && n == 0 {
			err = s.Wait(deadline)
		}
		rx.Release(fs[:n])
	}
	if !errors.Is(err, unix.ENODEV) || !strings.Contains(err.Error(), "open the device again") {
		t.Errorf("got %v", err)
	}
	for reason, n := range hal.StatsOf(dev).Drops {
		if n > 0 {
			t.Errorf("%s is %d, but no packet was lost", reason, n)
		}
	}
}
