package tap

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Segments arrive where QueueOf reports, on all queues, and everything else on the first.
func TestSteer(t *testing.T) {
	program, err := loadSocketFilter(steeringProgram())
	testenv.Need(t, "afxdp", err) // that feature needs CAP_BPF too
	unix.Close(program)
	ns := namespace(t)
	dev := netiftest.Open(t, ns, "tap:rt0?queues=4&steer")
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
	for _, spec := range []string{"tap:rt1?queues=2", "tap:rt2?queues=2&steer&persist"} {
		if s, _ := hal.As[hal.Spreader](netiftest.Open(t, ns, spec)); s.QueueOf(netip.AddrPort{}, netip.AddrPort{}) != -1 {
			t.Errorf("%s has a program", spec)
		}
	}
}
