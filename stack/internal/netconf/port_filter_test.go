package netconf_test

import (
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A filteredDevice claims to have a port filter for tcp/80 and udp/5300.
type filteredDevice struct {
	hal.Device
	addrs []netip.Addr // of the last SetLocal
}

func (d *filteredDevice) Unwrap() hal.Device { return d.Device }

func (d *filteredDevice) FilteredPorts() []hal.Port {
	return []hal.Port{{Proto: 6, Number: 80}, {Proto: 17, Number: 5300}}
}

func (d *filteredDevice) SetLocal(l hal.Local) error {
	d.addrs = l.Addrs
	return nil
}

// openFiltered returns a host on a filteredDevice, and its log.
func openFiltered(t *testing.T, cfg stack.Config) (*world, *stack.Host, *strings.Builder) {
	log := new(strings.Builder)
	cfg.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	w := newWorld(t, 1)
	dev := &filteredDevice{Device: w.dev}
	addrs := []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}
	h := w.open(cfg, stack.Interface{Device: dev, Addrs: addrs})
	w.pass(5 * time.Second)
	if slices.ContainsFunc(dev.addrs, netip.Addr.IsLinkLocalUnicast) {
		t.Errorf("the host asks for a link-local address that is not the kernel's: %v", dev.addrs)
	}
	return w, h, log
}

func TestPortFilterFailsDials(t *testing.T) { forEachTCP(t, testPortFilterFailsDials) }

func testPortFilterFailsDials(t *testing.T, cfg stack.Config) {
	for _, c := range []struct {
		network     api.Network
		from, to    string
		fails, warn bool
	}{
		{network: api.TCP, to: "10.0.0.2:80", fails: true},
		{network: api.TCP, to: "[fd00::2]:80", fails: true},
		{network: api.TCP, from: "10.0.0.1:81", to: "10.0.0.2:80", fails: true},
		{network: api.TCP, from: "10.0.0.1:80", to: "10.0.0.2:80"},
		{network: api.TCP, to: "10.0.0.1:80"},
		{network: api.TCP, to: "127.0.0.2:80"},
		{network: api.UDP, to: "10.0.0.2:53", fails: true},
		{network: api.UDP, from: "[::]:5300", to: "10.0.0.2:53"},
		{network: api.UDP, to: "10.0.0.2:514", warn: true},
		{network: api.UDP, to: "[::1]:53"},
		{network: api.ICMP4, to: "10.0.0.2:0", fails: true},
	} {
		w, h, log := openFiltered(t, cfg)
		sock := socketOf(t, h, c.network)
		if c.from != "" {
			ok(t, h, api.Request{Kind: api.KindBind, Sock: sock, Addr: netip.MustParseAddrPort(c.from)})
		}
		done := submit(h, api.Request{Kind: api.KindConnect, Sock: sock, Addr: netip.MustParseAddrPort(c.to)})
		w.settle()
		var err error
		if len(done) > 0 {
			err = (<-done).Err
		}
		failed := errors.Is(err, syscall.ENETUNREACH) && strings.Contains(err.Error(), "--addr kernel")
		if failed != c.fails || strings.Contains(log.String(), "--addr kernel") != c.warn {
			t.Errorf("%+v: %v, with the log %q", c, err, log)
		}
	}
}

func TestPortFilterWarnsOfListeners(t *testing.T) {
	_, h, log := openFiltered(t, stack.Config{})
	for _, c := range []struct {
		network  api.Network
		at, want string
	}{
		{api.TCP, "[::]:80", ""},
		{api.TCP, "127.0.0.1:81", ""},
		{api.TCP, "[::]:82", "tcp/82"},
		{api.TCP, "[fd00::1]:5300", "tcp/5300"},
		{api.UDP, "[::]:5300", ""},
		{api.UDP, "[::]:0", ""},
		{api.UDP, "10.0.0.1:80", "udp/80"},
	} {
		log.Reset()
		listen(t, h, c.network, c.at)
		h.DriveOps()
		if !strings.Contains(log.String(), c.want) || c.want == "" && log.Len() > 0 {
			t.Errorf("%+v: the log has %q", c, log)
		}
	}
}

// The kernel goes on using the address, so the server must not give it to another machine.
func TestPortFilterKeepsTheLease(t *testing.T) {
	w := newWorld(t, 1)
	server := stacktest.NewDHCPServer(w.link(), time.Hour)
	h := w.open(stack.Config{}, stack.Interface{Device: &filteredDevice{Device: w.dev}, DHCP: true})
	w.until("the lease", time.Minute, w.isReady)
	server.Received = nil
	w.check(h.Close())
	w.deliver()
	if len(server.Received) > 0 {
		t.Errorf("at the end the server received %+v", server.Received)
	}
}
