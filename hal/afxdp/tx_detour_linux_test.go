package afxdp

import (
	"strings"
	"testing"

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

	testenv.WaitUntil(t, "a detour with room is not pending", func() bool {
		flush(t, q)
		return !isPending(q)
	})
	loans := allocAll(t, q)
	flush(t, q)
	if !isPending(q) {
		t.Error("a detour without a free frame is not pending")
	}
	c.far.Run("tc", "qdisc", "delete", "dev", "line0", "root")
	testenv.WaitUntil(t, "the kernel returns all chunks", func() bool {
		flush(t, q)
		return len(q.pool.free) == len(q.pool.holders)
	})
	if !q.detour.isActive {
		t.Fatal("the detour has ended while its frames are on loan")
	}
	q.Release(loans)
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
