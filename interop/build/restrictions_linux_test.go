package build

import (
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// knock sends a SYN with this TTL from ns. The result reports whether the peer has accepted it so far.
func (m *machine) knock(ns *netlab.Namespace, ip string, port, ttl int) (isConnected func() bool) {
	addr := netip.MustParseAddr(ip)
	var fd int
	check(m.T, ns.Do(func() (err error) {
		fd, err = syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		return err
	}))
	m.Cleanup(func() { syscall.Close(fd) })
	check(m.T, syscall.SetsockoptInt(fd, syscall.IPPROTO_IP, syscall.IP_TTL, ttl))
	check(m.T, syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_UNICAST_HOPS, ttl))
	if err := syscall.Connect(fd, &syscall.SockaddrInet6{Addr: addr.As16(), Port: port}); err != syscall.EINPROGRESS {
		check(m.T, err)
	}
	return func() bool {
		_, err := syscall.Getpeername(fd)
		return err == nil
	}
}

// expectKeptOut checks that a knock has had no success by the time that a later client is served.
func (m *machine) expectKeptOut(isConnected func() bool, serveLater func()) {
	m.Helper()
	serveLater()
	if isConnected() {
		m.Error("an excluded client has connected")
	}
}

// expectOnlyNeighbors checks that a port admits the TTL 255, and not 254.
func (m *machine) expectOnlyNeighbors(ip string, port int) {
	m.Helper()
	m.expectKeptOut(m.knock(m.client, ip, port, 254), func() {
		testenv.WaitUntil(m.T, "a neighbor's connection", m.knock(m.client, ip, port, 255))
	})
}

func TestKernelEnforcesRestrictions(t *testing.T) {
	program := sockets(t)
	nearby := func(m *machine) {
		m.expectOnlyNeighbors(hostIPs[0], 179)
		m.expectOnlyNeighbors(hostIPs[1], 179)
	}
	filtered := func(m *machine) {
		for _, ip := range hostIPs {
			c := m.dial(m.client, "udp", ip, "179")
			c.WriteString("bad\n")
			c.Flush()
			c.WriteString("hello\n")
			c.Flush()
			if line, err := c.ReadString('\n'); line != "hello\n" {
				m.Errorf("the first echo from %s is %q, %v", ip, line, err)
			}
		}
	}
	for _, test := range []struct {
		driver, network, options string
		check                    func(*machine)
	}{
		{"packet", "tcp", "min-ttl=255 min-hops=255", nearby},
		{"afxdp", "tcp", "min-ttl=255 min-hops=255", nearby},
		{"afxdp", "udp", "drop-size=4", filtered},
		{"packet", "tcp", "eth1", func(m *machine) {
			m.expectKeptOut(m.knock(m.client, hostIPs[0], 179, 64), func() {
				m.echo(m.second, "tcp", "192.168.9.2", "179")
				m.echo(m.client, "tcp", hostIPs[0], "80")
			})
		}},
		{"packet", "tcp", "rt0", func(m *machine) {
			m.expectKeptOut(m.knock(m.second, "192.168.9.2", 179, 64), func() { m.echo(m.client, "tcp", hostIPs[0], "179") })
		}},
		{"packet", "tcp", "mark=7", func(m *machine) {
			m.program.Run("ip", "-4", "rule", "add", "fwmark", "7", "prohibit")
			m.expectKeptOut(m.knock(m.client, hostIPs[0], 179, 64), func() { m.echo(m.client, "tcp", hostIPs[1], "179") })
		}},
	} {
		for _, when := range []string{"before", "after"} {
			t.Run(test.driver+"/"+test.options+"/"+when, func(t *testing.T) {
				t.Parallel()
				testenv.Need(t, test.driver, netlab.Available())
				m := newMachine(t, kernelAddrs)
				d := converse(t, m.command(program), "RINGTAIL_HAL="+m.mode.spec(test.driver))
				d.expect("listen tcp :80", "host")
				if when == "before" {
					d.expect("listen "+test.network+" :179 "+test.options, "host")
				} else {
					d.expect("listen "+test.network+" :179", "host")
					d.expect("set "+test.options, "ok")
				}
				test.check(m)
				routesByMark := strings.HasPrefix(test.options, "mark=") // its rule gives all ports to the kernel
				if when == "before" && !routesByMark || test.network == "udp" {
					d.expectHostServes(m, "81")
				}
			})
		}
	}
}

// expectHostServes checks that the host, and not the kernel, carries the connections of a new listener.
func (d *dialogue) expectHostServes(m *machine, port string) {
	d.Helper()
	d.expect("bind tcp4 :"+port, "ok")
	m.dial(m.client, "tcp", hostIPs[0], port)
	d.expect("accept", "host")
}

func TestHarmlessOptionsKeepTheHost(t *testing.T) {
	m := newMachine(t, kernelAddrs)
	d := converse(t, m.command(sockets(t)))
	d.expect("listen tcp :179 min-ttl=999 absent0", "host")
	d.expect("set min-ttl=1 min-hops=0 mark=0", "ok")
	d.expectError("set min-ttl=999", "invalid argument")
	d.expectError("set absent0", "no such device")
	d.expectError("key 10.77.0.1/32", "no such file")
	m.echo(m.client, "tcp", hostIPs[0], "179")
	d.expectHostServes(m, "80")
	d.expectWarnings("host serves tcp [::]:179", "host serves tcp 0.0.0.0:80")
}

func TestRestrictionCanBeLifted(t *testing.T) {
	m := newMachine(t, kernelAddrs)
	d := converse(t, m.command(sockets(t)))
	d.expect("listen tcp :179 min-ttl=255", "host")
	d.expect("set min-ttl=0", "ok")
	m.echo(m.client, "tcp", hostIPs[0], "179")
	d.expectWarnings("the kernel serves tcp [::]:179")
}

// GoBGP sets IP_MINTTL on each connection that it accepts.
func TestRestrictedConnectionReturnsOnTheKernel(t *testing.T) {
	m := newMachine(t, kernelAddrs)
	d := converse(t, m.command(sockets(t)))
	d.expectHostServes(m, "179")
	d.expectError("set min-ttl=60", "protocol not available")
	d.expectError("write hello", "closed")

	c := m.dial(m.client, "tcp", hostIPs[0], "179")
	d.expect("accept", "kernel")
	d.expect("set min-ttl=60", "ok")
	d.expect("write hello", "ok")
	m.exchange(c, "", "hello")
}

// The successor takes over its predecessor's socket, which lacks the option.
func TestRestartAddsARestriction(t *testing.T) {
	program := sockets(t)
	m := newMachine(t, kernelAddrs)
	first := m.command(program)
	converse(t, first).expect("listen tcp :179 reuse-port=1", "host")
	converse(t, m.command(program)).expect("listen tcp :179 reuse-port=1 min-ttl=255 min-hops=255", "host")
	first.Process.Kill()
	first.Wait()
	m.expectOnlyNeighbors(hostIPs[0], 179)
	m.expectOnlyNeighbors(hostIPs[1], 179)
}

func TestEachInterfaceCanHaveAListener(t *testing.T) {
	program := sockets(t)
	m := newMachine(t, kernelAddrs)
	d := converse(t, m.command(program))
	for port, order := range map[string][]string{"80": {"rt0", "eth1"}, "81": {"eth1", "rt0"}} {
		for _, name := range order {
			d.expect("listen tcp :"+port+" "+name, "host")
		}
		m.echo(m.client, "tcp", hostIPs[0], port)
		m.echo(m.second, "tcp", "192.168.9.2", port)
	}
}

func TestKernelFiltersTheSendersOfAGroup(t *testing.T) {
	testenv.Need(t, "afxdp", netlab.Available())
	m := newMachine(t, kernelAddrs)
	m.client.Run("ip", "addr", "add", "10.77.0.9/24", "dev", "peer0")
	d := converse(t, m.command(sockets(t)), "RINGTAIL_HAL="+m.mode.spec("afxdp"))
	d.expect("listen udp4 :80", "host")
	d.expect("join 239.1.2.3 rt0", "ok")
	d.expect("set block=1", "ok")

	send := func(last byte) (c *net.UDPConn) {
		check(t, m.client.Do(func() (err error) {
			c, err = net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(10, 77, 0, last)})
			return err
		}))
		t.Cleanup(func() { c.Close() })
		_, err := c.WriteToUDPAddrPort([]byte("hello"), netip.MustParseAddrPort("239.1.2.3:80"))
		check(t, err)
		return c
	}
	blocked, allowed := send(1), send(9)
	allowed.SetDeadline(time.Now().Add(rig.MaxWait))
	_, err := allowed.Read(make([]byte, 10))
	check(t, err)
	raw, err := blocked.SyscallConn()
	check(t, err)
	raw.Control(func(fd uintptr) { _, err = syscall.Read(int(fd), make([]byte, 10)) })
	if err != syscall.EAGAIN {
		t.Errorf("the blocked sender's read returned %v, want no echo", err)
	}
}
