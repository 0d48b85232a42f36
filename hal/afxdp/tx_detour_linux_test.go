package afxdp

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// stalledCable is a slowCable whose shaper sends next to nothing. It also returns a packet that the shaper holds.
func stalledCable(t *testing.T) (c cable, end string, packet []byte) {
	t.Helper()
	c, end = slowCable(t)
	c.far.Run("tc", "qdisc", "change", "dev", "line0", "root", "tbf", "rate", "8bit", "burst", "2kb", "limit", "10mb")
	return c, end, append([]byte{2, 0, 0, 0, 0, 9}, broadcast(1514)[6:]...)
}

// A device drops the packets of a stalled peer and reports that. Until then, Pending returns when to try again.
func TestStalledPeerIsReported(t *testing.T) {
	t.Parallel()
	c, _, packet := stalledCable(t)
	dev := c.open(t, "?filter=all&frames=1024")
	_, tx := firstQueue(t, dev)
	var accepted uint64
	dropped := func() uint64 { return hal.StatsOf(dev).Drops[afpacket.TxSlowPeerName] }
	testenv.WaitUntil(t, "a packet is dropped", func() bool {
		for dropped() == 0 && fill(t, tx, packet) {
			accepted++
		}
		if dropped() > 0 {
			return true
		}
		if !isPending(tx) {
			t.Fatalf("the queue is full after %d packets, and is not pending", accepted)
		}
		flush(t, tx)
		return false
	})
	if sent := hal.StatsOf(dev).TxPackets; sent != accepted-1 {
		t.Errorf("%d of %d packets count as sent, want all but one", sent, accepted)
	}
	if warning := dev.Info().Warning; !strings.Contains(warning, afpacket.TxSlowPeerName) {
		t.Errorf("the warning is %q, want the name of the counter", warning)
	}
}

// A queue keeps its ring while it lacks a capability for the detour, and warns of that. It also keeps its
// ring while a frame of the ring is on loan. The attempts leave no socket behind.
func TestDetourIsPostponed(t *testing.T) {
	if testenv.RunInChild(t) { // it counts descriptors
		return
	}
	c, _, packet := stalledCable(t)
	before := descriptors(t)
	dev := c.open(t, "?filter=all&frames=1024")
	_, tx := firstQueue(t, dev)
	q := tx.(*txQueue)
	if err := unix.SetsockoptInt(q.descriptor.FD(), unix.SOL_SOCKET, unix.SO_SNDBUF, 16<<10); err != nil {
		t.Fatal(err)
	}
	loan := alloc(t, q, len(packet))
	for fill(t, q, packet) {
	}
	for start := time.Now(); time.Since(start) < 3*afpacket.StallTime; time.Sleep(maxPause) {
		flush(t, q)
	}
	if q.detour.isActive {
		t.Fatal("the detour has begun while a frame is on loan")
	}
	q.Release(loan)

	for _, lack := range []struct {
		capability int
		warning    string
	}{{unix.CAP_NET_RAW, "packet socket"}, {unix.CAP_NET_ADMIN, "CAP_NET_ADMIN"}} {
		testenv.WaitUntil(t, "the warning names "+lack.warning, func() bool {
			if err := c.near.DoWithout(lack.capability, q.Flush); err != nil || q.detour.isActive {
				t.Fatalf("Flush returns %v, and the detour has begun: %t", err, q.detour.isActive)
			}
			return strings.Contains(dev.Info().Warning, lack.warning)
		})
	}
	testenv.WaitUntil(t, "the detour begins", func() bool {
		flush(t, q)
		return q.detour.isActive
	})
	dev.Close()
	if after := descriptors(t); after > before {
		t.Errorf("%d descriptors are open after Close, and %d before Open", after, before)
	}
}

// A queue returns to its ring when a shaper holds none of its packets, and no frame is on loan.
func TestDetourEnds(t *testing.T) {
	t.Parallel()
	c, end, packet := stalledCable(t)
	_, tx := firstQueue(t, c.open(t, "?filter=all&frames=1024")) // the send buffer fills before the chunks run out
	q := tx.(*txQueue)
	testenv.WaitUntil(t, "the detour begins", func() bool {
		for !q.detour.isActive && send(t, q, packet) {
		}
		return q.detour.isActive
	})
	flush(t, q)
	if !q.detour.isActive {
		t.Fatal("the detour has ended while the shaper holds the ring's packets")
	}

	loans := allocAll(t, q)
	time.Sleep(maxPause)
	flush(t, q)
	if !isPending(q) {
		t.Error("a detour without a free frame is not pending, if Flush comes late")
	}
	q.Release(loans[1:])
	testenv.WaitUntil(t, "a detour with room is not pending", func() bool {
		send(t, q, broadcast(60))
		return !isPending(q)
	})
	c.far.Run("tc", "qdisc", "delete", "dev", "line0", "root")
	testenv.WaitUntil(t, "the kernel returns all chunks", func() bool {
		flush(t, q)
		return len(q.pool.free) == len(q.pool.holders)
	})
	if !q.detour.isActive {
		t.Fatal("the detour has ended while one of its frames is on loan")
	}
	q.Release(loans[:1])
	flush(t, q)
	if q.detour.isActive {
		t.Fatal("the queue has not returned to its ring")
	}

	far := c.far.PacketSocket(t, end)
	const size = 333
	if !send(t, q, packet[:size]) {
		t.Fatal("the ring refuses a packet")
	}
	for arrived := false; !arrived; {
		got, err := far.Recv(testenv.Patience)
		if err != nil {
			t.Fatal(err)
		}
		arrived = len(got) == size
	}
}
