package e2e

import (
	"bytes"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// beside returns a server that is not started yet, on the same interface as s.
func (s *server) beside(w wire) *server {
	return &server{t: s.t, wire: w, own: s.own, ns: s.ns, iface: s.iface}
}

// mustNotStart checks that `ringtail serve` fails with a cause instead of becoming ready.
func (s *server) mustNotStart(cause string, args ...string) {
	s.t.Helper()
	cmd := s.command("serve", args...)
	pipe, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.log.read(pipe)
	isReady := s.log.wait("ready:")
	cmd.Process.Kill() // it has exited, unless it is ready
	s.log.closed.Wait()
	if cmd.Wait(); isReady || !strings.Contains(s.log.String(), cause) {
		s.t.Errorf("the second server must fail with %q:\n%s", cause, s.log.String())
	}
}

// dialEcho opens connections to the echo service of an address. It returns a function that checks that they all work.
func (s *server) dialEcho(addr string) (mustWork func()) {
	s.t.Helper()
	conns := make([]net.Conn, 20)
	for i := range conns {
		if err := s.ns.Do(func() (err error) {
			conns[i], err = net.DialTimeout("tcp", net.JoinHostPort(addr, "7"), testenv.Patience)
			return err
		}); err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { conns[i].Close() })
	}
	return func() {
		s.t.Helper()
		for _, c := range conns {
			c.SetDeadline(time.Now().Add(testenv.Patience))
			c.Write([]byte{1}) // if it fails, the read fails too
			if _, err := io.ReadFull(c, []byte{0}); err != nil {
				s.t.Fatalf("a connection to %s: %v", addr, err)
			}
			c.Close()
		}
	}
}

// A service that is started a second time fails, and the connections of the first one go on. After the first one is
// killed, the second one starts.
func TestStartedTwice(t *testing.T) {
	t.Parallel()
	const addressInUse, interfaceInUse = "address 10.77.0.2 is in use by another Ringtail host", "is in use by another process"
	packet, afxdp := wire{driver: "packet"}, wire{driver: "afxdp"}
	tun := wire{driver: "tun", keys: "host=10.77.0.1/24", prepared: true}
	for _, c := range []struct {
		first, second wire
		cores, cause  string
	}{
		{packet, packet, "1", addressInUse},
		{packet, afxdp, "1", addressInUse},
		{afxdp, packet, "1", addressInUse},
		{tapWire, tapWire, "2", interfaceInUse},
		{tun, tun, "1", interfaceInUse},
	} {
		t.Run(c.first.driver+","+c.second.driver, func(t *testing.T) {
			t.Parallel()
			c.first.needs(t)
			c.second.needs(t)
			s, args := c.first.lab(t), []string{"--addr", "10.77.0.2/24", "--cores", c.cores}
			if c.first.prepared {
				s.own.Run("ip", "tuntap", "add", "dev", s.iface, "mode", "tun", "multi_queue")
			}
			s.run(nil, "serve", args...)
			mustWork := s.dialEcho("10.77.0.2")
			s.beside(c.second).mustNotStart(c.cause, args...)
			mustWork()

			s.cmd.Process.Kill()
			s.log.closed.Wait()
			s.cmd.Wait()
			s.beside(c.second).run(nil, "serve", args...)
			s.dialEcho("10.77.0.2")()
		})
	}
}

// Hosts of the same name get the same address from the network. The second one learns that only when it gets the address.
func TestStartedTwiceWithAddressFromTheNetwork(t *testing.T) {
	t.Parallel()
	for _, from := range []string{"dhcp", "slaac"} {
		t.Run(from, func(t *testing.T) {
			t.Parallel()
			w := wire{driver: "packet"}
			w.needs(t, "dnsmasq")
			s, log := w.lab(t), filepath.Join(t.TempDir(), "log")
			s.background(s.ns.Command("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--user=root",
				"--pid-file=", "--log-facility="+log, "--dhcp-leasefile="+filepath.Join(t.TempDir(), "leases"),
				"--interface=veth1", "--bind-dynamic", "--no-ping", "--dhcp-range=10.77.0.100,10.77.0.150,1h",
				"--enable-ra", "--dhcp-range=::,constructor:veth1,ra-only", "--ra-param=veth1,4,0"))
			s.run(nil, "serve", "--addr", from)
			s.beside(w).mustNotStart("is in use by another Ringtail host", "--addr", from)
			s.beside(w).run(nil, "serve", "--addr", from, "--name", "other")
			// The host that has failed must not release the first one's lease.
			if b, err := os.ReadFile(log); err != nil || bytes.Contains(b, []byte("DHCPRELEASE")) {
				t.Errorf("the DHCP server's log: %v\n%s", err, b)
			}
		})
	}
}

func TestTwoHostsOnOneInterface(t *testing.T) {
	t.Parallel()
	w := wire{driver: "packet"}
	w.needs(t)
	s := w.lab(t)
	s.run(nil, "serve", addrArgs...)
	s.beside(w).run(nil, "serve", "--addr", "10.77.0.4/24", "--addr", "fd77::4/64")
	for _, addr := range []string{"10.77.0.2", "10.77.0.4", "fd77::2", "fd77::4"} {
		s.dialEcho(addr)()
	}
}
