//go:build dpdk && cgo && linux

package dpdk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The kernel's interface is removed while a sleeper waits. The sleeper wakes, every call
// returns the reason, and Close works. DPDK itself does not notice.
func TestInterfaceIsGone(t *testing.T) {
	needKernel(t)
	lab := netlab.New(t)
	a, b := lab.Namespace("a"), lab.Namespace("b")
	for n, c := range []struct{ kind, how, wait string }{
		{"tap", "deleted", "poll"},
		{"tap", "deleted", "spin"},
		{"af_packet", "deleted", "poll"},
		{"af_packet", "moved", "poll"},
		{"af_xdp", "deleted", "poll"},
		{"af_xdp", "detached", "poll"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			name := fmt.Sprint("gone", n)
			if c.kind != "tap" {
				lab.Veth(netlab.Port{NS: a, Name: name}, netlab.Port{NS: b, Name: name})
			}
			d := openSpec(t, "dpdk:net_%s%d?iface=%s&netns=%s&wait=%s", c.kind, number(), name, a.Path(), c.wait)
			rx, tx, err := d.Queue(0)
			if err != nil {
				t.Fatal(err)
			}
			s, err := hal.NewSleeper(d)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			switch c.how {
			case "moved":
				a.Run("ip", "link", "set", name, "netns", b.Name(), "name", "other")
			case "detached":
				a.Run("ip", "link", "set", name, "xdp", "off")
			default:
				a.Run("ip", "link", "del", name)
			}
			fs := make([]hal.Frame, max(64, d.Info().MaxChain))
			for deadline := time.Now().Add(testenv.Patience); err == nil; {
				if time.Now().After(deadline) {
					t.Fatal("nobody says so")
				}
				var n int
				n, err = rx.Rx(fs)
				rx.Release(fs[:n])
				if err == nil {
					if err := s.Wait(deadline); err != nil {
						t.Fatal(err)
					}
				}
			}
			_, allocErr := tx.Alloc(fs, 100)
			_, txErr := tx.Tx(nil)
			for _, err := range []error{err, allocErr, txErr, tx.Flush()} {
				if !errors.Is(err, unix.ENODEV) || !strings.Contains(err.Error(), "interface "+name+" is gone") {
					t.Errorf("%v, want ENODEV, and that %s is gone", err, name)
				}
			}
			if l := d.Info().Link; l != hal.LinkDown {
				t.Errorf("the link is %v", l)
			}
			if err := d.Close(); err != nil {
				t.Error("Close:", err)
			}
			if _, err := rx.Rx(fs); !errors.Is(err, hal.ErrClosed) {
				t.Error("after Close:", err)
			}
		})
	}
}

// The server of a virtio_user port ends. A sleeper wakes, and every call returns the reason.
func TestServerIsGone(t *testing.T) {
	needDPDK(t)
	j, path := sharedLinks[2], filepath.Join(t.TempDir(), "socket")
	c := startChild(t)
	c.open(t, j.spec(j.far, path))
	d := openSpec(t, "%s", j.spec(j.dev, path))
	waitBothUp(t, d, c)
	c.closePort(t)
	rx, tx, err := d.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	s, err := hal.NewSleeper(d)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	fs := make([]hal.Frame, max(64, d.Info().MaxChain))
	for deadline := time.Now().Add(testenv.Patience); err == nil && time.Now().Before(deadline); {
		var n int
		if n, err = rx.Rx(fs); err == nil {
			rx.Release(fs[:n])
			err = s.Wait(deadline)
		}
	}
	for _, err := range []error{err, tx.Flush()} {
		if !errors.Is(err, unix.ENODEV) || !strings.Contains(err.Error(), "the server of ") {
			t.Errorf("%v, want ENODEV, and that the server is gone", err)
		}
	}
}

// A namespace whose name is deleted exists as long as the device, and Close still enters it.
func TestNamespaceIsDeleted(t *testing.T) {
	needKernel(t)
	name := fmt.Sprintf("rt%d-deleted", os.Getpid())
	ip := func(args ...string) {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			t.Fatalf("ip %v: %v: %s", args, err, out)
		}
	}
	ip("netns", "add", name)
	d, err := hal.Open(withMemory(fmt.Sprintf("dpdk:net_tap%d?iface=rt0&netns=%s", number(), name)))
	ip("netns", "del", name)
	if err != nil {
		t.Fatal(err)
	}
	before := ports()
	if l := d.Info().Link; l != hal.LinkUp {
		t.Errorf("the link is %v", l)
	}
	if err := d.Close(); err != nil {
		t.Error("Close:", err)
	}
	if n := ports(); n != before-1 {
		t.Errorf("%d ports before Close, %d after it", before, n)
	}
}

// A TAP keeps working in another namespace.
func TestTapIsMoved(t *testing.T) {
	needKernel(t)
	lab := netlab.New(t)
	a, b := lab.Namespace("a"), lab.Namespace("b")
	d := openSpec(t, "dpdk:net_tap%d?iface=moved&netns=%s", number(), a.Path())
	rx, _, err := d.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	a.Run("ip", "link", "set", "moved", "netns", b.Name())
	b.Run("ip", "link", "set", "moved", "up")
	time.Sleep(2 * watchdogEvery) // the watchdog has checked
	far := b.PacketSocket(t, "moved")
	p, _ := segment([]byte("hello"), 0)
	if err := far.Send(p); err != nil {
		t.Fatal(err)
	}
	fs := make([]hal.Frame, 64)
	for deadline := time.Now().Add(testenv.Patience); ; time.Sleep(time.Millisecond) {
		n, err := rx.Rx(fs)
		if err != nil || time.Now().After(deadline) {
			t.Fatal("the packet has not arrived:", err)
		}
		arrived := slices.ContainsFunc(fs[:n], func(f hal.Frame) bool { return strings.HasSuffix(string(f.Data), "hello") })
		if rx.Release(fs[:n]); arrived { // among packets of the kernel's own
			return
		}
	}
}
