package tcpconn

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
)

// newTimeWait returns a closed connection in TIME-WAIT that has exchanged some bytes. Its sequence numbers may have wrapped.
func newTimeWait(t *testing.T, rng *rand.Rand) *Conn {
	h := Handshake{
		SendNext: -rng.Uint32N(2000), ReceiveNext: -rng.Uint32N(2000), SendWindow: 1000 + rng.IntN(1000), ReceiveWindow: 2000, ReceiveScale: uint8(rng.IntN(3)),
		MSS: 1460, SACK: rng.IntN(2) == 0, Timestamps: rng.IntN(2) == 0, ClockZero: rng.Uint32(), PeerTimestamp: 1000, Congestion: "reno",
	}
	c, out := new(Conn), new(Segment)
	c.Init(h, Options{ReadBuffer: 2000, MaxReadBuffer: 2000 * rng.IntN(3), WriteBuffer: 2000}, new(Shared), 0)
	n := rng.IntN(900)
	c.Write(make([]byte, n), 0)
	for c.Close(0); c.Next(out, 0); {
	}
	c.Receive(&Segment{Seq: h.ReceiveNext, Ack: h.SendNext + uint32(n) + 1, Flags: ACK | FIN, Window: 1000, HasTimestamps: h.Timestamps, TSVal: 1001}, nil, 0)
	if c.NextAck(out, 0); c.State() != TimeWait {
		t.Fatalf("the state is %v", c.State())
	}
	return c
}

func TestTimeWaitStateAnswersLikeItsConnection(t *testing.T) {
	var answers, restarts, reopens int
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		near := func(n int64) uint32 {
			return uint32(n) + []uint32{0, 0, ^uint32(0), 1, rng.Uint32N(10_000) - 5000}[rng.IntN(5)]
		}
		whole, now := newTimeWait(t, rng), int64(0)
		var m TimeWaitState
		for m.Save(whole); whole.State() == TimeWait && now < int64(5*time.Second); now += rng.Int64N(int64(time.Second)) {
			size := rng.IntN(3)
			s := Segment{
				Seq: near(whole.rcv.nxt), Ack: near(whole.snd.nxt), Flags: []Flags{ACK, ACK | FIN, ACK | FIN, RST, SYN, SYN | ACK, 0}[rng.IntN(7)],
				Len: size, Payload: [][]byte{make([]byte, size)}, HasTimestamps: rng.IntN(4) > 0, TSVal: near(1001),
			}
			var restored Conn
			var want, got Segment
			m.Restore(&restored, new(Shared))
			end, taken := m.End(), whole.Receive(&s, nil, now)
			if restored.Receive(&s, nil, now) != taken || whole.NextAck(&want, now) != restored.NextAck(&got, now) || !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: the saved state answers %+v with\n%+v, and the connection with\n%+v", seed, s, got, want)
			}
			if m.Save(&restored) != taken || taken && m.End() != whole.Deadline() {
				t.Fatalf("seed %d: after %+v the saved state ends at %d, and the connection at %d", seed, s, m.End(), whole.Deadline())
			}
			switch {
			case !taken:
				reopens++
			case m.End() != end:
				restarts++
			case got.Flags != 0:
				answers++
			}
		}
	}
	if min(answers, restarts, reopens) < 100 {
		t.Errorf("the segments caused only %d answers, %d restarts and %d ends of TIME-WAIT", answers, restarts, reopens)
	}
}
