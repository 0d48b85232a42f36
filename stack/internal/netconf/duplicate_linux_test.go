package netconf_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// TestKernelHasTheAddress: by mistake the host is configured with an address that the kernel
// has. Ready reports it.
func TestKernelHasTheAddress(t *testing.T) {
	stacktest.NeedTAP(t)
	t.Parallel()
	ns := netlab.New(t).Namespace("a")
	addBridge(ns)
	for i, at := range []string{"10.77.0.1/24", "fd77::1/64"} {
		// A process that another test starts keeps the previous TAP open until its exec.
		name := fmt.Sprint("rt", i)
		dev := stacktest.OpenTAP(t, ns, name)
		ns.Run("ip", "link", "set", name, "master", "br0", "up")
		// Before that, the kernel would miss the probe. For IPv6 there is only one.
		testenv.WaitUntil(t, "the bridge is up", func() bool { return strings.Contains(ns.Run("ip", "link", "show", "br0"), "state UP") })
		h, err := stack.New(stack.Config{Interfaces: []stack.Interface{{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix(at)}}}})
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Ready(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: ready: %v", at, err)
		}
		h.Close()
	}
}

// A service listens when its host is ready. Clients that arrive before are not refused, so they repeat their SYN.
func TestClientsAreNotRefusedBeforeReady(t *testing.T) {
	stacktest.NeedTAP(t)
	t.Parallel()
	for _, cfg := range []stack.Config{{TCP: stack.TCPRingtail}, {TCP: stack.TCPGVisor}, {Cores: 2}} {
		t.Run(fmt.Sprintf("TCP %q, cores %d", cfg.TCP, cfg.Cores), func(t *testing.T) {
			t.Parallel()
			ns := netlab.New(t).Namespace("a")
			dev := stacktest.OpenTAP(t, ns, "rt0")
			ns.Run("ip", "addr", "add", "10.77.0.1/24", "dev", "rt0")
			ns.Run("ip", "link", "set", "rt0", "up")
			h := host(t, cfg, "server", dev, "10.77.0.2/24")
			ended, end := context.WithCancel(t.Context())
			end()

			var clients sync.WaitGroup
			for _, network := range []string{"tcp", "udp"} {
				clients.Go(func() {
					err := ns.Do(func() error {
						c, err := net.Dial(network, "10.77.0.2:80")
						if err != nil {
							return err
						}
						defer c.Close()
						c.Write([]byte("x"))
						c.SetDeadline(time.Now().Add(time.Second))
						_, err = c.Read(make([]byte, 1))
						return err
					})
					if errors.Is(err, syscall.ECONNREFUSED) && h.Ready(ended) != nil {
						t.Errorf("before the host is ready: %v", err)
					}
				})
			}
			clients.Wait() // the TCP client ends when it repeats its SYN to the ready host, and is refused
		})
	}
}
