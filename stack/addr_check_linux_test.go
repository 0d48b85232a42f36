package stack

import (
	"errors"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestKernelHasTheAddress: by mistake the host is configured with an address that the kernel
// has. Ready reports it.
func TestKernelHasTheAddress(t *testing.T) {
	needs(t)
	ns := netlab.New(t).Namespace("a")
	addBridge(ns)
	for _, at := range []string{"10.77.0.1/24", "fd77::1/64"} {
		dev := openTAP(t, ns, "rt0")
		ns.Run("ip", "link", "set", "rt0", "master", "br0", "up")
		// Before that, the kernel would miss the probe. For IPv6 there is only one.
		testenv.WaitUntil(t, "the bridge is up", func() bool { return strings.Contains(ns.Run("ip", "link", "show", "br0"), "state UP") })
		h, err := New(Config{Interfaces: []Interface{{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix(at)}}}})
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Ready(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: ready: %v", at, err)
		}
		h.Close()
	}
}
