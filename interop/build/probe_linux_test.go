package build

import (
	"crypto/ecdh"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

func TestRandomNumbersDiffer(t *testing.T) {
	draw := func() []string {
		c := exec.Command(probe(t), "random")
		c.Env = append(c.Environ(), "RINGTAIL_HAL=loopback:wire")
		return strings.Fields(output(t, c))
	}
	if a, b := draw(), draw(); a[0] == b[0] || a[1] == b[1] || a[2] == b[2] {
		t.Errorf("two runs drew %v and %v", a, b)
	}
}

func TestDeviceOpensAtTheFirstSocket(t *testing.T) {
	l := newLink(t, "tap")
	l.hal = "missing:"
	output(t, l.command(probe(t), "local"))
	if out, err := l.command(probe(t), "echo").CombinedOutput(); err == nil || !strings.Contains(string(out), "listen tcp :7: ringtail: ") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestErrorsNameTheVariables(t *testing.T) {
	for _, test := range []struct{ variable, want string }{
		{"RINGTAIL_ADDR=", "(RINGTAIL_ADDR)"},
		{"RINGTAIL_DEBUG=true", "ringtail: RINGTAIL_DEBUG: "},
		{"RINGTAIL_DNS=", "(RINGTAIL_DNS)"},
	} {
		c := exec.Command(probe(t), "get", "http://peer.test/")
		c.Env = []string{"RINGTAIL_HAL=loopback:wire", "RINGTAIL_ADDR=10.77.0.2/24", "RINGTAIL_NO_ADDRESS_CHECK=true", test.variable}
		if out, _ := c.CombinedOutput(); !strings.Contains(string(out), test.want) {
			t.Errorf("%s: %s", test.variable, out)
		}
	}
}

func TestOrdinaryWithoutTheVariable(t *testing.T) {
	l := newLink(t, "tap")
	l.hal = ""
	l.start(l.command(probe(t), "echo"), "ready")
	l.exchange(l.dial(l.client, "tcp", "10.77.0.1", "7"), "hello\n", "hello")
	if got := output(t, l.command(probe(t), "footprint")); got != "0 flags, 1 goroutine\n" {
		t.Errorf("the program begins with %s", got)
	}
}

func TestOptionsAndUnsupportedCalls(t *testing.T) {
	l := newLink(t, "tap")
	for _, address := range []string{"10.77.0.1:9", "[fd77::1]:9"} {
		peer := l.listen(l.client, address)
		c := l.command(probe(t), "options", address)
		log := l.start(c, "ready")
		conn, err := peer.Accept()
		check(t, err)
		defer conn.Close()
		raw, err := conn.(*net.TCPConn).SyscallConn()
		check(t, err)
		check(t, raw.Control(func(fd uintptr) {
			if size, err := syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG); err != nil || size > 700 {
				t.Errorf("the peer's segments have %d bytes: %v", size, err)
			}
		}))
		io.WriteString(conn, "x")
		const want = `ringtail: the socket option SO_MARK has no effect on the host
ringtail: the socket option TCP_CONGESTION has no effect, because the host does not accept its value
ready
File: true
preadv: true
deadline: true
`
		if err := l.wait(c); err != nil || log.String() != want {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// The WireGuard driver uses package net itself, and its sockets must stay with the kernel. They also
// carry the data that remains when the program exits.
func TestWireGuard(t *testing.T) {
	l := newLink(t, "tap")
	peer := func(own, other byte, args ...string) *exec.Cmd {
		key := func(n byte) *ecdh.PrivateKey {
			k, err := ecdh.X25519().NewPrivateKey([]byte(strings.Repeat(string('A'+n), 32)))
			check(t, err)
			return k
		}
		text, file := base64.StdEncoding.EncodeToString, t.TempDir()+"/wg0.conf"
		config := fmt.Sprintf("[Interface]\nPrivateKey = %s\nListenPort = 700%d\nAddress = 10.9.0.%[2]d/24\n", text(key(own).Bytes()), own) +
			fmt.Sprintf("[Peer]\nPublicKey = %s\nEndpoint = 10.77.0.1:700%d\nAllowedIPs = 10.9.0.0/24\n", text(key(other).PublicKey().Bytes()), other)
		check(t, os.WriteFile(file, []byte(config), 0o600))
		c := l.command(probe(t), args...)
		c.Env = append(c.Env, "RINGTAIL_HAL=wireguard:"+file, "RINGTAIL_ADDR=")
		return c
	}
	receiver := peer(1, 2, "count")
	input, err := receiver.StdinPipe()
	check(t, err)
	log := l.start(receiver, "ready")
	l.start(peer(2, 1, "send", "10.9.0.1:9", "return"), "ready")
	input.Close()
	l.await(log, "1048576 bytes")
}

func TestRawCallsOnReusedPorts(t *testing.T) {
	eachLink(t, func(l *link) {
		l.start(l.command(probe(l.T), "echo"), "ready")
		for _, network := range []string{"tcp", "udp"} {
			for _, ip := range hostIPs {
				l.exchange(l.dial(l.client, network, ip, "7"), "device\n", "device")
			}
			for _, ip := range []string{"127.0.0.1", "::1"} {
				l.exchange(l.dial(l.program, network, ip, "7"), "localhost\n", "localhost")
			}
		}
		l.exchange(l.dial(l.client, "tcp", hostIPs[0], "7"), strings.Repeat("long\n", 10000)+"end\n", "end")
		if sockets := l.program.Run("ss", "-Hltun"); strings.Count(sockets, "\n") != strings.Count(sockets, " 127.0.")+strings.Count(sockets, "[::1]:7") {
			l.Errorf("the kernel listens on more than loopback:\n%s", sockets)
		}
	})
}

func TestExitDrains(t *testing.T) {
	for _, test := range []struct {
		ending string
		signal syscall.Signal
		want   string
	}{
		{"return", 0, "exit status 0"},
		{"exit", 0, "exit status 3"},
		{"signal", syscall.SIGTERM, "signal: terminated"},
		{"signal", syscall.SIGINT, "signal: interrupt"},
		{"handled", syscall.SIGTERM, "exit status 0"},
	} {
		t.Run(fmt.Sprint(test.ending, int(test.signal)), func(t *testing.T) {
			l := newLink(t, "tap")
			peer := l.listen(l.client, "10.77.0.1:9")
			c := l.command("env", "--default-signal=INT", probe(t), "send", "peer.test:9", test.ending)
			hosts := t.TempDir() + "/hosts"
			check(t, os.WriteFile(hosts, []byte("10.77.0.1 peer.test\n"), 0o666))
			c.Env = append(c.Env, "RINGTAIL_HOSTS="+hosts)
			log := l.start(c, "ready")
			c.Process.Signal(test.signal)
			conn, err := peer.Accept()
			check(t, err)
			conn.SetDeadline(time.Now().Add(rig.MaxWait))
			n, err := io.Copy(io.Discard, conn)
			conn.Close()
			l.wait(c)
			if n != 1<<20 || err != nil || c.ProcessState.String() != test.want || log.String() != "ready\n" {
				t.Errorf("%d bytes, %v, %v", n, err, c.ProcessState)
			}
		})
	}
}

func TestExitClosesIdleConnections(t *testing.T) {
	l := newLink(t, "tap")
	peer := l.listen(l.client, "10.77.0.1:9")
	l.client.Run("ip", "route", "add", "blackhole", "10.78.0.0/24") // for the pending dial
	c := l.command(probe(t), "idle", "10.77.0.1:9")
	c.Env = append(c.Env, "RINGTAIL_GATEWAY=10.77.0.1")
	if out := output(t, c); out != "" {
		t.Errorf("the drain has not finished: %s", out)
	}
	conn, err := peer.Accept()
	check(t, err)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(rig.MaxWait))
	if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the peer reads %v, want EOF", err)
	}
}

// A shell starts its background jobs with SIGINT ignored, and signal.Stop restores that.
func TestIgnoredSignalStaysIgnored(t *testing.T) {
	l := newLink(t, "tap")
	c := l.command("env", "--ignore-signal=INT", probe(t), "stopped")
	l.start(c, "ready")
	check(t, c.Process.Signal(syscall.SIGINT))
	l.exchange(l.dial(l.client, "tcp", hostIPs[0], "7"), "hello\n", "hello")
	check(t, c.Process.Signal(syscall.SIGTERM))
	if l.wait(c); c.ProcessState.String() != "signal: terminated" {
		t.Errorf("the program ends with %v", c.ProcessState)
	}
}

func TestContextEndsTheWaitForAddresses(t *testing.T) {
	l := newLink(t, "tap")
	c := l.command(probe(t), "impatient")
	c.Env = append(c.Env, "RINGTAIL_ADDR=dhcp") // which has no server
	output(t, c)
}
