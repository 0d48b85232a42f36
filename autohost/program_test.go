package autohost

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// openTestDevice opens the device of the spec "test:". newTestProgram sets it.
var openTestDevice func() (hal.Device, error)

func init() {
	hal.Register(hal.Driver{Name: "test", Open: func(hal.Spec) (hal.Device, error) { return openTestDevice() }})
}

// A testProgram is a program on one end of a wire in memory.
type testProgram struct {
	*program
	overlay testOverlay
	farEnd  hal.Device // nil until the program opens its device
	opens   int        // how often the program has opened its device
	queues  int        // how many queues the device has
}

// newTestProgram returns a program with the address 10.0.0.1/24. The variables, in the form
// NAME=value, change its environment. The program exits when the test ends.
func newTestProgram(t *testing.T, variables ...string) *testProgram {
	defaults := []string{"RINGTAIL_HAL=test:", "RINGTAIL_ADDR=10.0.0.1/24", "RINGTAIL_NO_ADDRESS_CHECK=true"}
	for _, variable := range append(defaults, variables...) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	p := new(testProgram)
	p.program = newProgram(&p.overlay)
	openTestDevice = func() (device hal.Device, err error) {
		if !p.machine.hasCaller() {
			t.Error("the driver cannot use the machine's network")
		}
		p.opens++
		device, p.farEnd, err = loopback.Pair(loopback.Config{Queues: p.queues})
		return device, err
	}
	t.Cleanup(func() {
		p.overlay.exit()
		if p.farEnd != nil {
			p.farEnd.Close()
		}
	})
	return p
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestDeviceOpensOnceAtTheFirstUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestProgram(t, "RINGTAIL_MTU=1400")
		checkInterface := func() net.Interface {
			t.Helper()
			i := p.sockets.Interfaces(0)[1]
			addrs := fmt.Sprint(p.sockets.InterfaceAddrs(&i))
			if i.MTU != 1400 || addrs != "[10.0.0.1/24]" {
				t.Errorf("the interface has the MTU %d and the addresses %s", i.MTU, addrs)
			}
			return i
		}
		checkInterface()
		if p.opens != 0 {
			t.Fatal("listing the interfaces opened the device")
		}

		for range 3 {
			go func() { must(p.net(t.Context())) }()
		}
		synctest.Wait()
		if p.opens != 1 || len(p.overlay.atExit) != 1 {
			t.Errorf("the device was opened %d times, with %d functions for the exit", p.opens, len(p.overlay.atExit))
		}
		if i := checkInterface(); len(i.HardwareAddr) != 6 {
			t.Errorf("the open device has the MAC address %q", i.HardwareAddr)
		}
	})
}

func TestCoresAreOnByDefault(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(12))
	for setting, want := range map[string]int{"": 8, "auto": 12, "1": 1} {
		synctest.Test(t, func(t *testing.T) {
			p := newTestProgram(t, "RINGTAIL_CORES="+setting)
			p.queues = 16
			if got := max(len(must(p.open()).Stats().Cores), 1); got != want {
				t.Errorf("RINGTAIL_CORES=%s gives %d cores, not %d", setting, got, want)
			}
		})
	}
}

func TestErrorsNameTheVariable(t *testing.T) {
	for variable, want := range map[string]string{
		"RINGTAIL_ADDR=":          "(RINGTAIL_ADDR)",
		"RINGTAIL_MTU=large":      `RINGTAIL_MTU="large"`,
		"RINGTAIL_DEBUG=true":     "RINGTAIL_DEBUG: ",
		"RINGTAIL_KERNEL=80,http": `"http" is neither a port nor a prefix`,
		"RINGTAIL_KERNEL=0":       `"0" is neither`,
		"RINGTAIL_KERNEL=65536":   `"65536" is neither`,
		"RINGTAIL_KERNEL=::":      `"::" is neither`,
		"RINGTAIL_QUIET=very":     `RINGTAIL_QUIET="very"`,
		"RINGTAIL_HAL=rdma:":      "RINGTAIL_HAL=rdma:: package net can run only on a device",
	} {
		t.Run(variable, func(t *testing.T) {
			p := newTestProgram(t, variable)
			_, err := p.net(t.Context())
			text := fmt.Sprint(err)
			if !strings.HasPrefix(text, "ringtail: ") || !strings.Contains(text, want) || os.IsTimeout(err) {
				t.Errorf("got %v, want an error that contains %s and is no timeout", err, want)
			}
		})
	}
}

func TestFailedLookupNamesTheVariable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := newTestProgram(t).sockets.LookupIP(t.Context(), "ip", "peer.test")
		if !strings.Contains(fmt.Sprint(err), "(RINGTAIL_DNS)") {
			t.Errorf("got %v", err)
		}
	})
}

func TestWaitForAddressesIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestProgram(t, "RINGTAIL_ADDR=dhcp") // the wire has no DHCP server
		for timeout, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: readyLimit} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			begin := time.Now()
			_, err := p.net(ctx)
			cancel()
			waited := time.Since(begin)
			if waited != want || !os.IsTimeout(err) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v after %v, want a timeout after %v", err, waited, want)
			}
		}
	})
}
