package load

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// stall returns an echo that delays its third response on each connection.
func stall(seconds int) responder {
	return exceptThird(func(data []byte) [][]byte {
		return append(slices.Repeat([][]byte{pause}, seconds), data)
	})
}

func TestStalledServer(t *testing.T) {
	const s = time.Second
	drip := exceptThird(func(data []byte) (parts [][]byte) {
		for b := range slices.Chunk(data, 1) {
			parts = append(parts, b, pause, pause, pause, pause)
		}
		return parts
	})
	for name, test := range map[string]struct {
		respond   responder
		interrupt time.Duration
		longest   time.Duration
		err       error
	}{
		"frozen":                   {stall(99), time.Hour, 9 * s, ErrNoResponse},
		"stall that ends":          {stall(6), time.Hour, 6 * s, nil},
		"dripping":                 {drip, time.Hour, 9 * s, nil},
		"interrupt after 4.5s":     {stall(99), 4500 * time.Millisecond, 5500 * time.Millisecond, ErrNoResponse},
		"interrupt before a limit": {stall(99), 3500 * time.Millisecond, 4500 * time.Millisecond, nil},
	} {
		for _, rate := range []int{0, 50} {
			cfg := Config{Connections: 1, Size: 64, Rate: rate, Duration: 8 * s}
			r, err := measureUntil(t, test.interrupt, cfg, test.respond)
			if !errors.Is(err, test.err) || !isNear(r.Latency.Max, test.longest) {
				t.Errorf("%s, rate %d: got %+v, %v; want the maximum %v, %v", name, rate, r, err, test.longest, test.err)
			}
		}
	}
}

func TestOneFrozenConnection(t *testing.T) {
	for _, rate := range []int{0, 50} {
		respond := once(func([]byte) [][]byte { return nil })
		r, err := measure(t, Config{Connections: 4, Size: 64, Rate: rate, Duration: 6 * time.Second}, respond)
		if !errors.Is(err, ErrNoResponse) || !strings.Contains(err.Error(), "1 of 4") {
			t.Errorf("rate %d: got %v, want an error for one connection", rate, err)
		}
		if !isNear(r.Latency.P99, rtt) || !isNear(r.Latency.Max, 7*time.Second) {
			t.Errorf("rate %d: got %+v, want one long latency", rate, r)
		}
	}
}

func TestIdleConnectionIsNotSilent(t *testing.T) {
	if r, err := measure(t, Config{Connections: 16, Size: 64, Rate: 1, Duration: 8 * time.Second}, echo); err != nil || !isNear(r.Latency.Max, rtt) {
		t.Errorf("got %+v, %v; want the latency of the path", r, err)
	}
}

func TestUnsentRequestsCount(t *testing.T) {
	for _, rate := range []int{50, 3e8, math.MaxInt} {
		// The interrupt ends the schedule, so the ages are spread evenly from 1 s to 11 s.
		cfg := Config{Connections: 1, Size: 64, Rate: rate, Duration: time.Minute}
		r, _ := measureUntil(t, 10*time.Second, cfg, stall(99))
		if !isNear(r.Latency.Median, 6*time.Second) || !isNear(r.Latency.P90, 10*time.Second) || r.Unanswered != 1 {
			t.Errorf("rate %d: got %+v, want the median 6s and the p90 10s", rate, r)
		}
	}
}
