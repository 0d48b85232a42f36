//go:build dpdk && cgo && linux

package dpdk

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A sleeper on a port whose descriptor must be armed wakes for every packet, whenever it comes.
// It does not wake without a packet: the descriptor is cleared.
func TestDescriptorWakesForEveryPacket(t *testing.T) {
	needDPDK(t)
	es := &childPorts{sharedLink: sharedLinks[2]}
	link := es.link(t, t.TempDir())
	defer es.close(t)
	rx, _, err := link.Dev.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	fd := int32(rx.(hal.Pollable).FD())
	s, err := hal.NewSleeper(link.Dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	p, _ := segment([]byte("told"), 0)
	fs := make([]hal.Frame, 64)
	for round := range 3000 {
		if err := link.Far.Send(p); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(testenv.Patience); ; {
			n, err := rx.Rx(fs) // sometimes before the sleeper, and always after it
			if err != nil {
				t.Fatal(err)
			}
			if rx.Release(fs[:n]); n > 0 {
				break
			}
			if err := s.Wait(deadline); err != nil {
				t.Fatal(err)
			}
			if time.Now().After(deadline) {
				t.Fatalf("nobody told of packet %d", round)
			}
		}
	}
	// The child signals the descriptor after the packet can be received.
	ready := []unix.PollFd{{Fd: fd, Events: unix.POLLIN}}
	testenv.WaitUntil(t, "nothing to receive, and the descriptor is not ready", func() bool {
		got, err := rx.Rx(fs)
		if err != nil {
			t.Fatal(err)
		}
		rx.Release(fs[:got])
		n, err := unix.Poll(ready, 0)
		return got == 0 && n == 0 && err == nil
	})
}

// After a short burst the descriptor is not armed yet. Until then the queue is pending, so the
// caller does not sleep.
func TestPendingUntilDescriptorIsArmed(t *testing.T) {
	needDPDK(t)
	es := &childPorts{sharedLink: sharedLinks[2]}
	link := es.link(t, t.TempDir())
	defer es.close(t)
	rx, _, err := link.Dev.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	p, _ := segment([]byte("told"), 0)
	if err := link.Far.Send(p); err != nil {
		t.Fatal(err)
	}
	nextPacket(t, link.Dev, rx)
	if _, due := hal.PendingOf(rx); !due {
		t.Error("after a packet nobody has asked, and nobody need look")
	}
	if n, err := rx.Rx(make([]hal.Frame, 64)); n != 0 || err != nil {
		t.Fatal(n, err)
	}
	if _, due := hal.PendingOf(rx); due {
		t.Error("the port was asked, and somebody has to look")
	}
}
