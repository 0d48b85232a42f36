package afxdp

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A queue returns to its ring when a shaper holds none of its packets, and no frame is on loan.
func TestDetourEnds(t *testing.T) {
	t.Parallel()
	c, end := slowCable(t)
	c.far.Run("tc", "qdisc", "change", "dev", "line0", "root", "tbf", "rate", "8bit", "burst", "2kb", "limit", "10mb")
	_, tx := firstQueue(t, c.open(t, "?filter=all&frames=1024")) // the send buffer fills before the chunks run out
	q := tx.(*txQueue)
	flush := func() {
		if err := q.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	packet := append([]byte{2, 0, 0, 0, 0, 9}, broadcast(1514)[6:]...)
	testenv.WaitUntil(t, "the detour begins", func() bool {
		for !q.detour.isActive && send(t, q, packet) {
		}
		return q.detour.isActive
	})
	flush()
	if !q.detour.isActive {
		t.Fatal("the detour has ended while the shaper holds the ring's packets")
	}

	loan := make([]hal.Frame, 1)
	if n, err := q.Alloc(loan, len(packet)); n != 1 {
		t.Fatalf("Alloc has returned %d frames, %v", n, err)
	}
	c.far.Run("tc", "qdisc", "delete", "dev", "line0", "root")
	testenv.WaitUntil(t, "the kernel returns all chunks", func() bool {
		flush()
		return len(q.pool.free) == len(q.pool.holders)
	})
	if !q.detour.isActive {
		t.Fatal("the detour has ended while one of its frames is on loan")
	}
	q.Release(loan)
	flush()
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
