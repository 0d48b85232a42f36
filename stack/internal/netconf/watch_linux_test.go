package netconf_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	_ "github.com/ringtail-net/ringtail/hal/afxdp"
	_ "github.com/ringtail-net/ringtail/hal/packet"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/netconf"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A campus has switches in one namespace, and routers of the kernel in others. Each router has the far addresses,
// where it echoes.
type campus struct {
	t        *testing.T
	lab      *netlab.Lab
	switches *netlab.Namespace
}

var farAddrs = []string{"192.0.2.1:7", "[2001:db8::1]:7"}

func newCampus(t *testing.T, switches ...string) *campus {
	stacktest.NeedTAP(t, "dnsmasq")
	t.Parallel()
	lab := netlab.New(t)
	c := &campus{t, lab, lab.Namespace("switches")}
	for _, name := range switches {
		c.switches.Run("ip", "link", "add", name, "up", "type", "bridge", "mcast_snooping", "0")
	}
	return c
}

// router makes a router with the addresses 10.n.0.k and fd0n::k on a switch. Its port there has its name.
func (c *campus) router(name, on string, n, k int) *netlab.Namespace {
	ns := c.lab.Namespace(name)
	c.lab.Veth(netlab.Port{NS: c.switches, Name: name},
		netlab.Port{NS: ns, Name: "lan", Addrs: []string{fmt.Sprintf("10.%d.0.%d/24", n, k), fmt.Sprintf("fd0%d::%d/64", n, k)}})
	c.switches.Run("ip", "link", "set", "dev", name, "master", on)
	ns.Run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.arp_ignore=1")
	return ns
}

// echo gives a namespace the far addresses, and echoes there by TCP and UDP.
func (c *campus) echo(ns *netlab.Namespace) {
	for _, at := range farAddrs {
		ns.Run("ip", "address", "add", netip.MustParseAddrPort(at).Addr().String(), "dev", "lo", "nodad")
		ns.WaitForIPv6()
		var ln net.Listener
		var pc net.PacketConn
		if err := ns.Do(func() (err error) {
			if ln, err = net.Listen("tcp", at); err == nil {
				pc, err = net.ListenPacket("udp", at)
			}
			return err
		}); err != nil {
			c.t.Fatal(err)
		}
		go echotest.ServePackets(pc)
		go func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				context.AfterFunc(c.t.Context(), func() { conn.Close() }) // its client may have left without a word
				go echotest.Conn(conn)
			}
		}()
		c.t.Cleanup(func() { ln.Close(); pc.Close() })
	}
}

// A station is a host with DHCP and SLAAC that echoes on port 7.
type station struct {
	*stack.Host
	net *api.Net
}

// station opens a host on a switch. Its port there has its name.
func (c *campus) station(name, driver, on string, cfg stack.Config) station {
	ns, dev := c.switches, name
	if driver != "tap" {
		ns, dev = c.lab.Namespace(name), "eth"
		c.lab.Veth(netlab.Port{NS: c.switches, Name: name}, netlab.Port{NS: ns, Name: dev})
		ns.Run("sysctl", "-qw", "net.ipv6.conf.eth.disable_ipv6=1")
	}
	d, err := hal.Open(driver + ":" + dev + "?netns=" + ns.Name())
	testenv.Need(c.t, driver, err)
	c.switches.Run("ip", "link", "set", "dev", name, "master", on, "up")
	cfg.Name, cfg.Interfaces = name, []stack.Interface{{Device: d, DHCP: true, SLAAC: true}}
	h, err := stack.New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	lib := api.New(h, api.Config{})
	c.t.Cleanup(func() { h.Close() })
	ln, err := lib.Net().Listen("tcp", ":7")
	if err != nil {
		c.t.Fatal(err)
	}
	go echotest.Serve(ln)
	return station{h, lib.Net()}
}

// state returns the state of the station's interface. It reads the state in a timer, and so within a turn.
func (s station) state() netconf.Stats {
	result := make(chan netconf.Stats, 1)
	s.AfterFunc(0, func() { result <- managerOf(s.Host).Stats(eth0) })
	return <-result
}

// addrsIn waits until the station has one address of each family in network n and no other, and returns them.
func (s station) addrsIn(t *testing.T, n int) (addrs []netip.Addr) {
	t.Helper()
	want := fmt.Sprintf("[10.%d.0.0/24 fd0%d::/64]", n, n)
	testenv.WaitUntil(t, s.Name()+" has addresses in "+want, func() bool {
		var prefixes []netip.Prefix
		leases, _ := s.Leases()
		addrs = nil
		for _, l := range leases {
			for _, a := range l.Addrs {
				addrs, prefixes = append(addrs, a.Addr()), append(prefixes, a.Masked())
			}
		}
		return fmt.Sprint(prefixes) == want
	})
	return addrs
}

// connect returns connections of a station that have echoed: by TCP and UDP to the far addresses, and from a
// namespace to the station's addresses.
func (s station) connect(t *testing.T, ns *netlab.Namespace, addrs []netip.Addr) (conns []net.Conn) {
	t.Helper()
	add := func(c net.Conn, err error) {
		if err != nil {
			t.Fatalf("%s: %v", s.Name(), err)
		}
		t.Cleanup(func() { c.Close() })
		awaitEcho(t, c)
		conns = append(conns, c)
	}
	for k, far := range farAddrs {
		add(s.net.Dial("tcp", far))
		add(s.net.Dial("udp", far))
		var c net.Conn
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: netip.MustParseAddrPort(far).Addr().AsSlice()}}
		err := ns.Do(func() (err error) { c, err = d.Dial("tcp", netip.AddrPortFrom(addrs[k], 7).String()); return err })
		add(c, err)
	}
	return conns
}

// awaitEcho waits for the echo of a byte. It repeats a datagram.
func awaitEcho(t *testing.T, c net.Conn) {
	t.Helper()
	sent := false
	testenv.WaitUntil(t, fmt.Sprintf("%s from %v to %v echoes", c.LocalAddr().Network(), c.LocalAddr(), c.RemoteAddr()), func() bool {
		if !sent || c.LocalAddr().Network() == "udp" {
			_, err := c.Write([]byte{1})
			sent = err == nil
		}
		c.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
		_, err := c.Read(make([]byte, 100))
		return err == nil
	})
}

// TestRouterFails: open connections go on through the second router, also where gVisor has the segments.
func TestRouterFails(t *testing.T) {
	if !testenv.Full() {
		t.Skip("only -ringtail.full waits until the probes of a router time out; TestSecondRouter does so in virtual time")
	}
	c := newCampus(t, "lan")
	far := c.lab.Namespace("far")
	c.echo(far)
	for k, priority := range []string{"high", "low"} {
		r := c.router(fmt.Sprint("r", k+1), "lan", 1, k+1)
		c.lab.Veth(netlab.Port{NS: r, Name: "wan", Addrs: []string{fmt.Sprintf("10.9.%d.1/24", k), fmt.Sprintf("fd09:%d::1/64", k)}},
			netlab.Port{NS: far, Name: priority, Addrs: []string{fmt.Sprintf("10.9.%d.2/24", k), fmt.Sprintf("fd09:%d::2/64", k)}})
		r.Run("ip", "route", "add", "192.0.2.1", "via", fmt.Sprintf("10.9.%d.2", k))
		r.Run("ip", "route", "add", "2001:db8::1", "via", fmt.Sprintf("fd09:%d::2", k))
		args := []string{"--enable-ra", "--dhcp-range=fd01::,ra-only", "--ra-param=lan," + priority + ",0"}
		if k == 1 {
			args = append(args, "--dhcp-range=10.1.0.50,10.1.0.99,12h", "--dhcp-option=option:router,10.1.0.1,10.1.0.2")
		}
		startDNSMasq(t, r, "lan", args...)
	}
	far.Run("sh", "-ec", "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$f; done")
	far.Run("ip", "route", "add", "10.1.0.0/24", "via", "10.9.1.1")
	far.Run("ip", "route", "add", "fd01::/64", "via", "fd09:1::1")
	var conns []net.Conn
	for _, s := range []station{c.station("inline", "tap", "lan", stack.Config{}), c.station("foreign", "tap", "lan", stack.Config{Foreign: true})} {
		testenv.WaitUntil(t, "both routers advertise", func() bool { return len(advertisedOf(s.Host).Routers) == 2 })
		conns = append(conns, s.connect(t, far, s.addrsIn(t, 1))...)
	}
	c.switches.Run("ip", "link", "set", "dev", "r1", "down")
	for _, conn := range conns {
		awaitEcho(t, conn)
	}
}

// TestLaptopAndVirtualMachine: hosts with a service and a client move to another network. The laptops lose their
// link meanwhile. The virtual machine does not.
func TestLaptopAndVirtualMachine(t *testing.T) {
	c := newCampus(t, "home", "office")
	home, office := c.router("r1", "home", 1, 1), c.router("r2", "office", 2, 1)
	for k, r := range []*netlab.Namespace{home, office} {
		c.echo(r)
		startDNSMasq(t, r, "lan", "--enable-ra", fmt.Sprintf("--dhcp-range=fd0%d::,ra-only,12h", k+1), fmt.Sprintf("--dhcp-range=10.%d.0.50,10.%[1]d.0.99,12h", k+1))
	}
	laptops := []station{c.station("laptop", "packet", "home", stack.Config{}), c.station("xdp", "afxdp", "home", stack.Config{})}
	all := laptops
	if testenv.Full() { // the virtual machine notices the move only when its probes of the router have timed out
		all = append(all, c.station("vm", "tap", "home", stack.Config{}))
	}
	var old []net.Conn
	for _, s := range all {
		conns := s.connect(t, home, s.addrsIn(t, 1))
		old = append(old, conns[0], conns[3])
		testenv.WaitUntil(t, "the routers answer probes", func() bool { return s.state().Routers == 2 })
	}
	for _, s := range all[len(laptops):] {
		c.switches.Run("ip", "link", "set", "dev", s.Name(), "master", "office")
	}
	for _, s := range laptops {
		c.switches.Run("ip", "link", "set", "dev", s.Name(), "down", "master", "office")
	}
	for _, s := range laptops {
		testenv.WaitUntil(t, "the link is down", func() bool { return s.state().LinkDown })
		c.switches.Run("ip", "link", "set", "dev", s.Name(), "up")
	}
	for _, s := range all {
		s.connect(t, office, s.addrsIn(t, 2))
	}
	for _, conn := range old {
		conn.SetReadDeadline(time.Now().Add(testenv.Patience))
		if _, err := io.ReadAll(conn); !errors.Is(err, syscall.ECONNABORTED) {
			t.Errorf("the connection from %v: %v", conn.LocalAddr(), err)
		}
	}
}
