//go:build linux

package main

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The proxy runs on the clients' machine, whose routes lead everything into the TUN. The servers
// are behind eth0.
func TestLinuxClients(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	binary := filepath.Join(t.TempDir(), "tunproxy")
	if out, err := exec.Command("go", "build", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	t.Run("killed", func(t *testing.T) {
		t.Parallel()
		testGuideFailsClosed(t, filepath.Dir(binary))
	})
	t.Run("networkd", func(t *testing.T) {
		t.Parallel()
		testGuideUnderNetworkd(t, filepath.Dir(binary))
	})
	for _, flag := range []string{"--tcp=ringtail", "--tcp=gvisor", "--cores=2"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			lab, machine, servers, stop := startProxy(t, binary, flag)
			for _, hosts := range [][2]string{{"203.0.113.1", "203.0.113.2"}, {"2001:db8::1", "2001:db8::2"}} {
				testTCP(t, machine, servers, hosts[0])
				testFullCone(t, machine, servers, hosts)
				testClosedUDPPort(t, machine, hosts[0])
				machine.Ping(2, hosts[0])
				machine.Ping(2, "-s", "3000", hosts[0])
			}
			for _, host := range []string{"203.0.113.1", "2001:db8::1"} {
				testNewWayOut(t, lab, machine, servers, host)
			}
			testStop(t, machine, servers, stop)
		})
	}
}

// connect creates the machine's way out.
func connect(lab *netlab.Lab, machine, servers *netlab.Namespace) {
	lab.Veth(netlab.Port{NS: machine, Name: "eth0", Addrs: []string{"10.0.0.2/24", "fd00::2/64"}},
		netlab.Port{NS: servers, Name: "eth0", Addrs: []string{"10.0.0.1/24", "fd00::1/64"}})
	machine.Run("sh", "-ec", `
		for i in all default eth0; do echo 0 >/proc/sys/net/ipv4/conf/$i/rp_filter; done
		ip route add default via 10.0.0.1
		ip route add default via fd00::1`)
}

func newLab(t *testing.T) (lab *netlab.Lab, machine, servers *netlab.Namespace) {
	lab = netlab.New(t)
	machine, servers = lab.Namespace("machine"), lab.Namespace("servers")
	servers.Run("sh", "-ec", `
		for a in 203.0.113.1 203.0.113.2 2001:db8::1 2001:db8::2; do ip address add $a dev lo; done`)
	machine.Run("sh", "-ec", "echo 0 0 >/proc/sys/net/ipv4/ping_group_range")
	connect(lab, machine, servers)
	return lab, machine, servers
}

func startProxy(t *testing.T, binary, flag string) (lab *netlab.Lab, machine, servers *netlab.Namespace, stop func() error) {
	lab, machine, servers = newLab(t)
	proxy := machine.Command(binary, flag, "--hal", "tun:rt0?host=198.18.0.1/30&host=fd18::1/126", "--via", "eth0")
	proxy.Cancel = sync.OnceValue(func() error { return proxy.Process.Signal(syscall.SIGTERM) }) // a second one kills
	proxy.Stderr = t.Output()
	out, err := proxy.StdoutPipe()
	check(t, err)
	check(t, proxy.Start())
	t.Cleanup(func() {
		if proxy.Wait(); !proxy.ProcessState.Success() {
			t.Errorf("the proxy has ended with %v", proxy.ProcessState)
		}
	})
	_, err = bufio.NewReader(out).ReadString('\n') // ready
	check(t, err)
	machine.Run("sh", "-ec", "for half in 0.0.0.0/1 128.0.0.0/1 ::/1 8000::/1; do ip route add $half dev rt0; done")
	machine.WaitForIPv6()
	return lab, machine, servers, proxy.Cancel
}

// testTCP uploads, closes one direction, and reads the echo. The servers have no route to the TUN's
// addresses, so only the proxy can have carried it.
func testTCP(t *testing.T, machine, servers *netlab.Namespace, host string) {
	address := net.JoinHostPort(host, "7")
	if err := machine.Do(func() error { _, err := net.Dial("tcp", address); return err }); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a dial to a closed port returns %v", err)
	}
	ln := socketIn(t, servers, func() (net.Listener, error) { return net.Listen("tcp", address) })
	go func() {
		if c, err := ln.Accept(); err == nil {
			upload, _ := io.ReadAll(c)
			c.Write(upload)
			c.Close()
		}
	}()
	c := socketIn(t, machine, func() (net.Conn, error) { return net.DialTimeout("tcp", address, testenv.Patience) })
	c.SetDeadline(time.Now().Add(testenv.Patience))
	upload := bytes.Repeat([]byte("0123456789a"), 200_000)
	_, err := c.Write(upload)
	check(t, errors.Join(err, c.(*net.TCPConn).CloseWrite()))
	if echo, err := io.ReadAll(c); err != nil || !bytes.Equal(echo, upload) {
		t.Errorf("%s has echoed %d of %d bytes: %v", address, len(echo), len(upload), err)
	}
}

// testFullCone lets a stranger reach the client at the address that a server has seen.
func testFullCone(t *testing.T, machine, servers *netlab.Namespace, hosts [2]string) {
	listenUDP := func(ns *netlab.Namespace, host string) net.PacketConn {
		c := socketIn(t, ns, func() (net.PacketConn, error) { return net.ListenPacket("udp", net.JoinHostPort(host, "0")) })
		c.SetDeadline(time.Now().Add(testenv.Patience))
		return c
	}
	pass := func(from net.PacketConn, to net.Addr, receiver net.PacketConn, size int) (seenFrom net.Addr) {
		_, err := from.WriteTo(make([]byte, size), to)
		check(t, err)
		n, seenFrom, err := receiver.ReadFrom(make([]byte, 1<<16))
		if err != nil || n != size {
			t.Fatalf("%v has received %d of %d bytes: %v", to, n, size, err)
		}
		return seenFrom
	}
	client, server, stranger := listenUDP(machine, ""), listenUDP(servers, hosts[0]), listenUDP(servers, hosts[1])
	for _, size := range []int{0, 1, 1400, 20_000} {
		outside := pass(client, server.LocalAddr(), server, size)
		if from := pass(stranger, outside, client, size); from.String() != stranger.LocalAddr().String() {
			t.Errorf("the datagram of %v comes from %v", stranger.LocalAddr(), from)
		}
		if from := pass(client, stranger.LocalAddr(), stranger, size); from.String() != outside.String() {
			t.Errorf("one server sees the client at %v, and another at %v", outside, from)
		}
	}
}

// testClosedUDPPort expects the error that a client would get without a proxy.
func testClosedUDPPort(t *testing.T, machine *netlab.Namespace, host string) {
	c := socketIn(t, machine, func() (net.Conn, error) { return net.Dial("udp", net.JoinHostPort(host, "9")) })
	c.SetDeadline(time.Now().Add(testenv.Patience))
	_, err := c.Write(nil)
	check(t, err)
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a read from a closed port of %s returns %v", host, err)
	}
}

// testNewWayOut replaces the interface to which the proxy's socket is bound, while a client keeps sending.
func testNewWayOut(t *testing.T, lab *netlab.Lab, machine, servers *netlab.Namespace, host string) {
	client := socketIn(t, machine, func() (net.PacketConn, error) { return net.ListenPacket("udp", "") })
	server := socketIn(t, servers, func() (net.PacketConn, error) { return net.ListenPacket("udp", net.JoinHostPort(host, "0")) })
	sendUntilReceived := func(text string) {
		got := make([]byte, 100)
		for start, n := time.Now(), 0; string(got[:n]) != text; n, _, _ = server.ReadFrom(got) {
			if time.Since(start) > testenv.Patience {
				t.Fatalf("%s receives nothing %s", host, text)
			}
			client.WriteTo([]byte(text), server.LocalAddr())
			server.SetDeadline(time.Now().Add(50 * time.Millisecond))
		}
	}
	sendUntilReceived("over the first interface")
	machine.Run("ip", "link", "delete", "eth0")
	connect(lab, machine, servers)
	sendUntilReceived("over the second interface")
}

// testStop stops the proxy in the middle of a stream, whose ends must not take it for complete.
func testStop(t *testing.T, machine, servers *netlab.Namespace, stop func() error) {
	client, server := openStream(t, machine, servers, "203.0.113.1")
	check(t, stop())
	expectEnd(t, client, syscall.ECONNRESET)
	expectEnd(t, server, syscall.ECONNRESET)
}

// openStream returns both ends of a connection that has carried bytes in each direction.
func openStream(t *testing.T, machine, servers *netlab.Namespace, host string) (client, server net.Conn) {
	ln := socketIn(t, servers, func() (net.Listener, error) { return net.Listen("tcp", net.JoinHostPort(host, "0")) })
	client = socketIn(t, machine, func() (net.Conn, error) { return net.DialTimeout("tcp", ln.Addr().String(), testenv.Patience) })
	server = socketIn(t, servers, ln.Accept)
	ends := []net.Conn{client, server}
	for _, c := range ends {
		c.SetDeadline(time.Now().Add(testenv.Patience))
		_, err := io.WriteString(c, "a part")
		check(t, err)
	}
	for _, c := range ends {
		_, err := io.ReadFull(c, make([]byte, len("a part")))
		check(t, err)
	}
	return client, server
}

func expectEnd(t *testing.T, c net.Conn, want error) {
	t.Helper()
	if _, err := io.ReadAll(c); !errors.Is(err, want) {
		t.Errorf("the stream of %v ends with the error %v, want %v", c.LocalAddr(), err, want)
	}
}

// socketIn opens a socket in a namespace, and closes it when the test ends.
func socketIn[S io.Closer](t *testing.T, ns *netlab.Namespace, open func() (S, error)) (s S) {
	t.Helper()
	check(t, ns.Do(func() (err error) { s, err = open(); return err }))
	t.Cleanup(func() { s.Close() })
	return s
}
