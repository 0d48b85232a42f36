package tap

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Segments arrive where QueueOf reports, on all queues, and everything else on the first.
func TestSteer(t *testing.T) {
	needBPF(t)
	for _, name := range []string{"created", "persistent", "existing"} {
		t.Run(name, func(t *testing.T) {
			ns := namespace(t)
			spec := "tap:rt0?queues=4&steer"
			switch name {
			case "persistent":
				spec += "&persist"
			case "existing":
				ns.Run("ip", "tuntap", "add", "dev", "rt0", "mode", "tap", "multi_queue")
			}
			checkSteering(t, ns, netiftest.Open(t, ns, spec))
		})
	}
}

// needBPF loads a trivial program, because a bug in the steering program must fail a test, not skip it.
func needBPF(t *testing.T) {
	returnZero := []instruction{{code: unix.BPF_ALU64 | unix.BPF_MOV}, {code: unix.BPF_JMP | unix.BPF_EXIT}}
	program, err := loadSocketFilter(returnZero)
	testenv.Need(t, "afxdp", err) // that feature needs CAP_BPF too
	unix.Close(program)
}

func checkSteering(t *testing.T, ns *netlab.Namespace, dev hal.Device) {
	if warning := dev.Info().Warning; warning != "" {
		t.Error(warning)
	}
	ns.Run("ip", "link", "set", "rt0", "up")
	spreader, _ := hal.As[hal.Spreader](dev)
	kernel := ns.PacketSocket(t, "rt0")
	queueOf := func(frame []byte) (queue int) {
		if err := kernel.Send(frame); err != nil {
			t.Fatal(err)
		}
		testenv.WaitUntil(t, "the frame arrives", func() (found bool) {
			for i := range dev.Info().Queues {
				rx, _, _ := dev.Queue(i)
				fs := make([]hal.Frame, 1)
				n, _ := rx.Rx(fs)
				if n == 1 && slices.Equal(fs[0].Data, frame) {
					queue, found = i, true
				}
				rx.Release(fs[:n])
			}
			return found
		})
		return queue
	}
	for name, c := range map[string]struct {
		header map[int]byte // the bytes that are not zero
		ports  int          // their offset
		spread bool
	}{
		"TCP":           {map[int]byte{12: 8, 14: 0x45, 20: 0x40, 23: 6}, 34, true},
		"TCP over IPv6": {map[int]byte{12: 0x86, 13: 0xdd, 14: 0x60, 20: 6}, 54, true},
		"UDP":           {map[int]byte{12: 8, 14: 0x45, 23: 17}, 34, false},
		"UDP over IPv6": {map[int]byte{12: 0x86, 13: 0xdd, 14: 0x60, 20: 17}, 54, false},
		"fragment":      {map[int]byte{12: 8, 14: 0x45, 20: 0x20, 23: 6}, 34, false},
		"options":       {map[int]byte{12: 8, 14: 0x46, 23: 6}, 34, false},
		"not IP":        {map[int]byte{12: 8, 13: 6, 14: 0x45, 23: 6}, 34, false},
	} {
		used := map[int]bool{}
		for port := uint16(40000); port < 40064; port += 2 {
			frame, want := make([]byte, 74), 0
			for at, b := range c.header {
				frame[at] = b
			}
			binary.BigEndian.PutUint32(frame[c.ports:], uint32(port)<<16|80)
			if c.spread {
				want = spreader.QueueOf(netip.AddrPortFrom(netip.Addr{}, port), netip.AddrPortFrom(netip.Addr{}, 80))
			}
			if got := queueOf(frame); got != want {
				t.Fatalf("%s from port %d: queue %d, want %d", name, port, got, want)
			}
			used[want] = true
		}
		if c.spread && len(used) != dev.Info().Queues {
			t.Errorf("%s: only the queues %v", name, used)
		}
	}
}

// An interface without the steering program has a warning if the spec asks for the program.
func TestWarnsWithoutSteering(t *testing.T) {
	needBPF(t)
	ns := namespace(t)
	ns.Run("ip", "tuntap", "add", "dev", "rt0", "mode", "tap", "multi_queue")
	for spec, want := range map[string]string{
		"tap:rt0?queues=2&steer": "CAP_BPF",
		"tap:rt0?queues=2":       "",
		"tap:rt0?steer":          "",
	} {
		var dev hal.Device
		var facts []hal.Fact
		withoutBPF(t, ns, func() (err error) {
			if want != "" {
				facts = targets()
			}
			dev, err = hal.Open(spec)
			return err
		})
		netiftest.CheckWarning(t, dev, facts, want)
		if s, _ := hal.As[hal.Spreader](dev); s.QueueOf(netip.AddrPort{}, netip.AddrPort{}) != -1 {
			t.Errorf("%s has a program", spec)
		}
		dev.Close()
	}
}

// withoutBPF calls f in a namespace, on a thread that may not load BPF programs.
func withoutBPF(t *testing.T, ns *netlab.Namespace, f func() error) {
	t.Helper()
	if setting, _ := os.ReadFile("/proc/sys/kernel/unprivileged_bpf_disabled"); string(setting) == "0\n" {
		t.Skip("every process may load BPF programs")
	}
	err := ns.Do(func() error {
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var before [2]unix.CapUserData
		if err := unix.Capget(&header, &before[0]); err != nil {
			return err
		}
		reduced := before
		for _, capability := range []int{unix.CAP_BPF, unix.CAP_SYS_ADMIN} {
			reduced[capability/32].Effective &^= 1 << (capability % 32)
		}
		if err := unix.Capset(&header, &reduced[0]); err != nil {
			return err
		}
		err := f()
		return errors.Join(err, unix.Capset(&header, &before[0]))
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The steering program does not outlive its device: Close detaches it, and after a crash the next
// Open does. Without the program the kernel spreads datagrams over the queues.
func TestSteeringIsDetached(t *testing.T) {
	needBPF(t)
	ns := namespace(t)
	ns.Run("ip", "tuntap", "add", "dev", "rt0", "mode", "tap", "multi_queue")
	checkSpreads := func(when string, dev hal.Device) {
		t.Helper()
		defer dev.Close()
		ns.Run("ip", "link", "set", "rt0", "up")
		kernel := ns.PacketSocket(t, "rt0")
		for port := range byte(64) {
			frame := make([]byte, 74)
			copy(frame[12:], "\x08\x00\x45\x00\x00\x3c\x00\x00\x00\x00\x40\x11")
			frame[35] = port
			if err := kernel.Send(frame); err != nil {
				t.Fatal(err)
			}
		}
		second, _, _ := dev.Queue(1)
		testenv.WaitUntil(t, "a datagram arrives at the second queue "+when, func() bool {
			n, _ := second.Rx(make([]hal.Frame, 1))
			return n > 0
		})
	}

	netiftest.Open(t, ns, "tap:rt0?queues=2&steer").Close()
	var inherited Config // which leaves the interface's program alone
	err := ns.Do(func() error {
		for range 2 {
			fd, _, err := tuntap.Attach("rt0", unix.IFF_TAP|unix.IFF_NO_PI|unix.IFF_MULTI_QUEUE)
			if err != nil {
				return err
			}
			inherited.FDs = append(inherited.FDs, fd)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	inherited.Steer = true
	dev, err := Open(inherited)
	if err != nil {
		t.Fatal(err)
	}
	if warning := dev.Info().Warning; !strings.Contains(warning, "inherited") {
		t.Errorf("inherited descriptors have the warning %q", warning)
	}
	checkSpreads("after Close", dev)

	crashed, err := tuntap.Open(tuntap.Config{Name: "rt0", Queues: 2, NetNS: ns.Path(), Prepare: func(a tuntap.Attached) (func(), error) {
		new(device).steer(a, true)
		return nil, nil // the program stays
	}})
	if err != nil {
		t.Fatal(err)
	}
	crashed.Close()
	checkSpreads("after a crash", netiftest.Open(t, ns, "tap:rt0?queues=2"))
}
