package plainnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack"
	"go.uber.org/goleak"
)

// These tests call the methods of hosts and sockets as the overlay does. The tests with the overlay
// are in internal/tests/overlay and interop/build.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var testLink = Link{
	Name:     "eth0",
	MTU:      1500,
	MAC:      net.HardwareAddr{2, 0, 0, 0, 0, 1},
	Prefixes: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("10.0.0.2/24")},
}

// newHost returns a simulated host with the addresses of testLink, on a wire without other hosts.
func newHost(t *testing.T) *Host {
	device, farEnd, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { farEnd.Close() })
	return hostOf(t, stack.Interface{Name: testLink.Name, Device: device, Addrs: testLink.Prefixes})
}

// hostOf returns a simulated host with these interfaces. Its Links are still those of hostWithoutDevice.
func hostOf(t *testing.T, interfaces ...stack.Interface) *Host {
	return hostOnCores(t, 1, interfaces...)
}

func hostOnCores(t *testing.T, cores int, interfaces ...stack.Interface) *Host {
	return hostWith(t, stack.Config{Cores: cores, Interfaces: interfaces})
}

func hostWith(t *testing.T, config stack.Config) *Host {
	config.NoAddressCheck = true
	lib := api.New(must(stack.New(config)), api.Config{})
	h := hostWithoutDevice()
	h.Net = func(context.Context) (*api.Net, error) { return lib.Net(), nil }
	t.Cleanup(func() {
		h.CloseAll()
		lib.Exit()
	})
	return h
}

var errNoDevice = errors.New("the device cannot be opened")

// hostWithoutDevice returns a simulated host on which every call that needs the network fails.
func hostWithoutDevice() *Host {
	return &Host{
		Net:   func(context.Context) (*api.Net, error) { return nil, errNoDevice },
		Links: func() []Link { return []Link{testLink} },
		Now:   time.Now,
		Enter: func() func() { return func() {} },
	}
}
