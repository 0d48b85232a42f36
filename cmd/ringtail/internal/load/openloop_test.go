package load

import (
	"bytes"
	"errors"
	"testing"
	"time"
)

func TestLossDelaysNoOtherDatagram(t *testing.T) {
	loseEachTenth := func(n int, data []byte) [][]byte {
		if n%10 == 5 {
			return nil
		}
		return echo(n, data)
	}
	for _, cfg := range []Config{{Connections: 1, Size: MinSize}, {Connections: 4, Size: 1400}} {
		cfg.UDP, cfg.Rate, cfg.Duration = true, 1000, 3*time.Second
		r, err := measure(t, cfg, loseEachTenth)
		if err != nil || r.Requests != 3000 || r.Unanswered != 300 || r.Late != 0 || !isNear(r.Latency.P99, rtt) {
			t.Errorf("%+v: got %+v, %v; want 300 of 3000 lost, and the latency of the path", cfg, r, err)
		}
	}
}

func TestLargestDatagram(t *testing.T) {
	r, err := measure(t, Config{UDP: true, Connections: 1, Size: 65507, Rate: 200, Duration: 2 * rtt}, echo)
	if err != nil || r.Responses != 4 {
		t.Errorf("got %+v, %v; want four responses", r, err)
	}
}

func TestWrongBitInADatagram(t *testing.T) {
	// Bits 56 to 58 would turn a plain number into the number of another outstanding datagram.
	for _, size := range []int{MinSize, 64} {
		for _, bit := range []int{0, 31, 56, 57, 58, 8*size - 1} {
			flip := exceptThird(func(data []byte) [][]byte {
				data[bit/8] ^= 1 << (bit % 8)
				return [][]byte{data}
			})
			cfg := Config{UDP: true, Connections: 1, Size: size, Rate: 1000, Duration: 2 * rtt}
			if r, err := measure(t, cfg, flip); !errors.Is(err, ErrWrongData) {
				t.Errorf("size %d, bit %d: got %+v, %v; want %v", size, bit, r, err, ErrWrongData)
			}
		}
	}
}

func TestDatagramsOutOfOrder(t *testing.T) {
	const first = rtt + rtt/2 // the first datagram waits for ARP

	// holdThird sends the third response together with response m.
	holdThird := func(m int) responder {
		var held []byte
		return func(n int, data []byte) [][]byte {
			switch n {
			case 3:
				held = bytes.Clone(data)
				return nil
			case m:
				return [][]byte{data, held}
			}
			return echo(n, data)
		}
	}
	for name, test := range map[string]struct {
		respond          responder
		unanswered, late int64
		longest          time.Duration
	}{
		"reordered": {holdThird(93), 0, 0, 900*time.Millisecond + rtt},
		"late":      {holdThird(113), 1, 1, first},
		"duplicate": {exceptThird(func(b []byte) [][]byte { return [][]byte{b, b} }), 0, 1, first},
	} {
		r, err := measure(t, Config{UDP: true, Connections: 1, Size: 64, Rate: 100, Duration: 2 * time.Second}, test.respond)
		if err != nil || r.Requests != 200 || r.Unanswered != test.unanswered || r.Late != test.late || !isNear(r.Latency.Max, test.longest) {
			t.Errorf("%s: got %+v, %v; want %+v", name, r, err, test)
		}
	}
}

func TestLagOfTheClientCountsInTheLatency(t *testing.T) {
	const lag = 50 * time.Millisecond
	work := func(time.Duration, int64) { time.Sleep(lag) }
	r, err := measure(t, Config{UDP: true, Connections: 1, Size: 64, Rate: 1000, Duration: time.Second, Progress: work}, echo)
	if err != nil || r.Unanswered != 0 || r.Latency.P90 < lag/2 || !isNear(r.Latency.Max, lag+rtt) {
		t.Errorf("got %+v, %v; want no loss, and latencies up to %v", r, err, lag+rtt)
	}
}

func TestRingStopsGrowing(t *testing.T) {
	var r datagramRing
	for number := range uint64(10_000) {
		r.add(datagram{conn: &conn{}, number: number, sent: time.Duration(number) * time.Millisecond})
	}
	if len(r) != 1024 {
		t.Errorf("the ring has %d slots for 1000 datagrams a second, want 1024", len(r))
	}
}
