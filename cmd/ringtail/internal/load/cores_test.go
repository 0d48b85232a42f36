package load

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestCoresShareTheTotals(t *testing.T) {
	for _, test := range []struct {
		cfg         Config
		rate        float64
		connections []int
	}{
		{Config{Connections: 6}, 600, []int{2, 2, 1, 1}},
		{Config{Connections: 6, Rate: 300}, 300, []int{2, 2, 1, 1}},
		{Config{Connections: 2}, 200, []int{1, 1}},
	} {
		for _, udp := range []bool{false, true} {
			var reported int64
			cfg := test.cfg
			cfg.UDP, cfg.Size, cfg.Duration = udp, 64, time.Second
			cfg.Progress = func(_ time.Duration, responses int64) { reported = responses }
			r, err := measureOn(t, 4, time.Hour, cfg, echo)
			if err != nil || !isNear(r.Rate, test.rate) || !isNear(float64(r.Responses), test.rate) || !isNear(r.Latency.Median, rtt) {
				t.Errorf("%+v: got %+v, %v; want the rate %v and the median %v", cfg, r, err, test.rate, rtt)
			}
			// The last report is at 0.9 s, and may have the other loops' responses until 0.8 s.
			if share := float64(reported) / test.rate; share < 0.75 || share > 0.9 {
				t.Errorf("%+v: the progress ends at %d of %d responses", cfg, reported, r.Responses)
			}
			isRight := func(s Share, connections int) bool {
				return s.Connections == connections && isNear(s.Rate, test.rate*float64(connections)/float64(cfg.Connections))
			}
			if !slices.EqualFunc(r.Cores, test.connections, isRight) {
				t.Errorf("%+v: got the shares %+v, want the connections %v and rates in that proportion", cfg, r.Cores, test.connections)
			}
		}
	}
}

// Half of the loops have no request to send, which is no error.
func TestCoresTakeTurnsAtALowRate(t *testing.T) {
	r, err := measureOn(t, 4, time.Hour, Config{Connections: 4, Size: 64, Rate: 2, Duration: time.Second}, echo)
	if err != nil || r.Requests != 2 || r.Responses != 2 || !isNear(r.Latency.Max, rtt) {
		t.Errorf("got %+v, %v; want two responses with the latency of the path", r, err)
	}
}

// once returns an echo that handles the third read of only one connection with f.
func once(f func(data []byte) [][]byte) responder {
	var done atomic.Bool
	return exceptThird(func(data []byte) [][]byte {
		if done.Swap(true) {
			return [][]byte{data}
		}
		return f(data)
	})
}

func TestFailureOfOneCore(t *testing.T) {
	cfg := Config{Connections: 4, Size: 64, Rate: 20, Duration: 6 * time.Second}
	r, err := measureOn(t, 4, time.Hour, cfg, once(func(data []byte) [][]byte { return [][]byte{data[1:]} }))
	if !errors.Is(err, ErrWrongData) || r.Seconds > 1 {
		t.Errorf("wrong data: got %+v, %v; want all loops to stop with %v", r, err, ErrWrongData)
	}
	r, err = measureOn(t, 4, time.Hour, cfg, once(func([]byte) [][]byte { return nil }))
	if !errors.Is(err, ErrNoResponse) || !strings.Contains(err.Error(), "1 of 4") || r.Unanswered != 1 || r.Latency.P90 < time.Second {
		t.Errorf("silence: got %+v, %v; want an error for one connection, and the ages of its requests", r, err)
	}
}
