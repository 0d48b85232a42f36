package load

import (
	"math/bits"
	"time"
)

// A Latency describes the times from requests to their complete responses. The percentiles are
// rounded up, by less than 1%.
type Latency struct {
	Median time.Duration `json:"median_ns"`
	P90    time.Duration `json:"p90_ns"`
	P99    time.Duration `json:"p99_ns"`
	P999   time.Duration `json:"p999_ns"`
	Max    time.Duration `json:"max_ns"`
}

// precision is the number of leading bits of a duration that a histogram keeps.
const precision = 8

// A histogram counts durations in constant memory. The zero value is empty.
type histogram struct {
	counts  [64 - precision][1 << precision]int64 // by the number of dropped bits, and by the leading bits
	total   int64
	longest time.Duration
}

func (h *histogram) add(d time.Duration) {
	shift := max(0, bits.Len64(uint64(d))-precision)
	h.counts[shift][d>>shift]++
	h.total++
	h.longest = max(h.longest, d)
}

// quantile returns the duration that so many of a thousand durations do not exceed.
func (h *histogram) quantile(perMille int64) time.Duration {
	var seen int64
	for shift := range h.counts {
		for leading, count := range &h.counts[shift] {
			seen += count
			if seen*1000 >= h.total*perMille {
				return min(time.Duration(leading+1)<<shift-1, h.longest)
			}
		}
	}
	return h.longest
}

func (h *histogram) summary() Latency {
	return Latency{Median: h.quantile(500), P90: h.quantile(900), P99: h.quantile(990), P999: h.quantile(999), Max: h.longest}
}
