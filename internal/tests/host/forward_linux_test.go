package host_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// A device that shares a NIC with the kernel delivers only the host's own packets, unless the host asks for more.
func TestForwardingOnSharedDevices(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	for driver, ownMAC := range map[string]string{"packet": "?mac=", "afxdp": "?filter=mac:"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, driver, netlab.Available())
			sender, _ := startRouter(t, func(n int) string { return fmt.Sprintf("%s:r%d%s02:00:00:00:00:0%d", driver, n, ownMAC, n) })
			sender.Run("ping", "-c", "1", "-w", "60", "10.2.0.1")

			_, stop := startRouter(t, func(n int) string { return fmt.Sprintf("%s:r%d", driver, n) })
			log := stop()
			if !strings.Contains(log, "are not forwarded") || !strings.Contains(log, "a MAC address of your own") {
				t.Errorf("with the kernel's MAC address the host must warn and name the remedy, but it logged %q", log)
			}
		})
	}
}

// startRouter starts a forwarding host between two kernels, 10.1.0.1 and 10.2.0.1, on the devices that spec returns for
// the interfaces r1 and r2. It returns the first kernel, and a function that closes the host and returns its log.
func startRouter(t *testing.T, spec func(n int) string) (first *netlab.Namespace, stop func() (log string)) {
	lab := netlab.New(t)
	router, ends := lab.Namespace("router"), []*netlab.Namespace{lab.Namespace("a"), lab.Namespace("b")}
	var logged bytes.Buffer
	cfg := stack.Config{Forward: true, Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	for i, end := range ends {
		n := i + 1
		lab.Veth(netlab.Port{NS: router, Name: fmt.Sprint("r", n)}, netlab.Port{NS: end, Name: "veth", Addrs: []string{fmt.Sprintf("10.%d.0.1/24", n)}})
		end.Run("ip", "route", "add", "10.0.0.0/8", "via", fmt.Sprintf("10.%d.0.2", n))
		iface := stack.Interface{Addrs: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.%d.0.2/24", n))}}
		err := router.Do(func() (err error) {
			iface.Device, err = hal.Open(spec(n))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		cfg.Interfaces = append(cfg.Interfaces, iface)
	}
	host, err := stack.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	lib := api.New(host, api.Config{})
	t.Cleanup(func() { lib.Exit() })
	if err := host.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return ends[0], func() string {
		lib.Exit()
		return logged.String()
	}
}
