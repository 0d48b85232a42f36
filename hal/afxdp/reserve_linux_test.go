package afxdp

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// kernelSocket opens a server's socket on the kernel's stack, and closes it with the test.
func kernelSocket(t *testing.T, ns *netlab.Namespace, network, at string) (socket io.Closer, err error) {
	err = ns.Do(func() (err error) {
		if strings.HasPrefix(network, "udp") {
			socket, err = net.ListenPacket(network, at)
		} else {
			socket, err = net.Listen(network, at)
		}
		return err
	})
	if err == nil {
		t.Cleanup(func() { socket.Close() })
	}
	return socket, err
}

var kernelsAddrs = hal.Local{Addrs: addrs("10.0.0.2", "fd00::2")}

// This test and the next one do not run in parallel with others. A child process of another test
// would hold closed sockets, and their ports, from its fork to its exec.
func TestPortFilterReservesPorts(t *testing.T) {
	c := sharedCable(t, "10.0.0.2/24", "fd00::2/64")
	dev := c.open(t, "?frames=256&filter=tcp/80+udp/53")
	check := func(want error, addr string) {
		t.Helper()
		for network, port := range map[string]string{"tcp": "80", "udp": "53"} {
			socket, err := kernelSocket(t, c.near, network, net.JoinHostPort(addr, port))
			if !errors.Is(err, want) {
				t.Errorf("another program listens on %s/%s of %s: %v, want %v", network, port, addr, err, want)
			}
			if err == nil {
				socket.Close()
			}
		}
	}
	if err := hal.SetLocal(dev, kernelsAddrs); err != nil || dev.Info().Warning != "" {
		t.Fatalf("SetLocal: %v, with the warning %q", err, dev.Info().Warning)
	}
	check(unix.EADDRINUSE, "10.0.0.2")
	check(unix.EADDRINUSE, "fd00::2")
	check(nil, "127.0.0.1")

	err := c.near.Do(func() error {
		conn, err := net.DialTimeout("tcp", "10.0.0.2:80", testenv.Patience)
		if err != nil {
			return err
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(testenv.Patience))
		_, err = conn.Read(make([]byte, 1))
		return err
	})
	if !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("a client on the same machine: %v, want a reset", err)
	}

	if err := hal.SetLocal(dev, hal.Local{Addrs: addrs("fd00::2")}); err != nil {
		t.Fatal(err)
	}
	check(nil, "10.0.0.2")
	check(unix.EADDRINUSE, "fd00::2")
	dev.Close()
	check(nil, "fd00::2")
}

func TestPortFilterRefusesKernelsServer(t *testing.T) {
	testenv.FullOnly(t, "a series of devices")
	c := sharedCable(t, "10.0.0.2/24", "fd00::2/64")
	dev := c.open(t, "?frames=256&filter=tcp/22+udp/53")
	for _, server := range []struct {
		network, at string
		want        error
	}{
		{"tcp4", "0.0.0.0:22", unix.EADDRINUSE},
		{"tcp", ":22", unix.EADDRINUSE},
		{"tcp", "10.0.0.2:22", unix.EADDRINUSE},
		{"tcp", "[fd00::2]:22", unix.EADDRINUSE},
		{"udp", "10.0.0.2:53", unix.EADDRINUSE},
		{"udp", "127.0.0.53:53", nil},
		{"udp", ":22", nil},
	} {
		socket, err := kernelSocket(t, c.near, server.network, server.at)
		if err != nil {
			t.Fatal(err)
		}
		facts, err := c.inspect(t, "veth0?filter=tcp/22+udp/53")
		if err != nil {
			t.Fatal(err)
		}
		if ports := facts[len(facts)-1]; strings.Contains(ports.Warning, "a program listens") != (server.want != nil) {
			t.Errorf("%+v: the inspection reports %+v", server, ports)
		}
		if err := hal.SetLocal(dev, kernelsAddrs); !errors.Is(err, server.want) {
			t.Errorf("%+v: %v", server, err)
		}
		hal.SetLocal(dev, hal.Local{})
		err = c.near.DoWithout(unix.CAP_NET_BIND_SERVICE, func() error { return hal.SetLocal(dev, kernelsAddrs) })
		if !errors.Is(err, server.want) {
			t.Errorf("%+v, without CAP_NET_BIND_SERVICE: %v", server, err)
		}
		if warning := dev.Info().Warning; strings.Contains(warning, "CAP_NET_BIND_SERVICE") != (server.want == nil) {
			t.Errorf("%+v, without CAP_NET_BIND_SERVICE: the warning is %q", server, warning)
		}
		hal.SetLocal(dev, hal.Local{})
		socket.Close()
	}
}

// Without CAP_NET_BIND_SERVICE, an inspection warns of exactly the ports that cannot be reserved.
func TestInspectionWarnsOfPrivilegedPorts(t *testing.T) {
	c := sharedCable(t)
	c.near.Run("sysctl", "-w", "net.ipv4.ip_unprivileged_port_start=500")
	err := c.near.DoWithout(unix.CAP_NET_BIND_SERVICE, func() error {
		i, err := findInterface("veth0")
		if err != nil {
			return err
		}
		defer i.nl.Close()
		for port, want := range map[uint16]bool{499: true, 500: false} {
			fact := i.portsFact([]hal.Port{{Proto: iphdr.TCP, Number: port}})
			if strings.Contains(fact.Warning, "CAP_NET_BIND_SERVICE") != want {
				t.Errorf("port %d: the warning is %q", port, fact.Warning)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The kernel does not reset a connection to the filter's port whose SYN has missed the XDP program.
func TestPortFilterSilencesKernel(t *testing.T) {
	t.Parallel()
	c := redirectedCable(t, "10.0.0.2/24")
	dev := c.open(t, "?frames=256&filter=tcp/80")
	if err := hal.SetLocal(dev, hal.Local{Addrs: addrs("10.0.0.2")}); err != nil {
		t.Fatal(err)
	}
	in := receive(t, dev)
	dial := func(ctx context.Context, at string) error {
		return c.far.Do(func() error {
			dialer := net.Dialer{Timeout: testenv.Patience}
			_, err := dialer.DialContext(ctx, "tcp", at)
			return err
		})
	}
	if err := dial(t.Context(), "10.0.0.2:81"); !errors.Is(err, unix.ECONNREFUSED) { // this also resolves the address
		t.Fatalf("a dial to the kernel's closed port: %v", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- dial(ctx, "10.0.0.2:80") }()
	in.await(t, "the SYN", func(frame []byte) bool { return len(frame) > 37 && frame[23] == iphdr.TCP && frame[37] == 80 })
	time.AfterFunc(200*time.Millisecond, cancel) // a reset would arrive long before that
	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Errorf("a dial to the filter's port: %v, want no answer from the kernel", err)
	}
}
