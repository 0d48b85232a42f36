package load

import (
	"math"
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

// A histogram counts durations in constant memory. The zero value is empty. The counts are floats,
// because the number of requests that are due at a huge rate overflows an integer.
type histogram struct {
	counts  [64 - precision][1 << precision]float64 // by dropped bits, and by leading bits
	total   float64
	longest time.Duration
}

// droppedBits returns the number of trailing bits of d that a histogram ignores.
func droppedBits(d time.Duration) int {
	return max(0, bits.Len64(uint64(d))-precision)
}

func (h *histogram) add(d time.Duration) {
	h.addCopies(d, 1)
}

func (h *histogram) addCopies(d time.Duration, n float64) {
	shift := droppedBits(d)
	h.counts[shift][d>>shift] += n
	h.total += n
	h.longest = max(h.longest, d)
}

// addSeries adds n durations that begin with longest and fall in steps of 1/rate seconds. It omits
// the negative ones. It fills a bucket at a time, so its cost does not grow with n.
func (h *histogram) addSeries(longest time.Duration, rate, n float64) {
	var added float64
	for d := longest; d >= 0 && added < n; {
		shift := droppedBits(d)
		bucketStart := d >> shift << shift
		reached := min(n, 1+math.Floor((longest-bucketStart).Seconds()*rate))
		h.addCopies(d, reached-added)
		added = reached
		d = bucketStart - 1
	}
}

// merge adds the durations of another histogram.
func (h *histogram) merge(other *histogram) {
	for shift := range other.counts {
		for leading, count := range &other.counts[shift] {
			h.counts[shift][leading] += count
		}
	}
	h.total += other.total
	h.longest = max(h.longest, other.longest)
}

// quantile returns the duration that so many of a thousand durations do not exceed.
func (h *histogram) quantile(perMille float64) time.Duration {
	var seen float64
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
