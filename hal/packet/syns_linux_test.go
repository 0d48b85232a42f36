package packet

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// queueKinds are configurations for all kinds of receive queue.
var queueKinds = map[string]Config{"default": {}, "ring=on": {Ring: true}, "ring=off": {noRing: true}}

// waitForPackets waits until the kernel has handed packets over to the first queue. With ring=on that takes a moment.
func waitForPackets(t *testing.T, dev *device) {
	t.Helper()
	testenv.WaitUntil(t, "the socket is readable", func() bool {
		ready, _ := rawcall.Poll(dev.queues[0].rxFD, unix.POLLIN)
		return ready
	})
}

// A gate waits for the SYNs in a backlog, and takes a SYN for lost if there is no backlog.
func TestBacklog(t *testing.T) {
	for name, c := range queueKinds {
		t.Run(name, func(t *testing.T) {
			dev, send := openOnTAP(t, c)
			dev.WatchSYNs(func([]byte) {})
			rx, _ := netiftest.Queues(t, dev)
			check := func(state string, want bool) {
				t.Helper()
				if got := dev.HasBacklog(); got != want {
					t.Errorf("%s, HasBacklog returns %t", state, got)
				}
			}
			check("without packets", false)

			send(plainPacket(dev.mac))
			send(plainPacket(dev.mac))
			waitForPackets(t, dev)
			fs := make([]hal.Frame, 1)
			if n, err := rx.Rx(fs); n != 1 || err != nil {
				t.Fatalf("Rx = %d, %v", n, err)
			}
			rx.Release(fs)
			check("after the first of two packets", true)

			receive(t, dev, 1)
			send(plainPacket(dev.mac))
			waitForPackets(t, dev)
			check("with a packet that has arrived after the queue was read to its end", false)
			check("with that packet at the next call", true)
		})
	}
}
