// Package stat has the arithmetic of the benchmark: quartiles over rounds, and percentiles of
// latency. It measures nothing.
//
//	s := stat.Quartiles(ratios)
//	fmt.Printf("%.2f (%.2f to %.2f)", s.Median, s.Q1, s.Q3)
package stat

import (
	"math"
	"slices"
)

// A Spread has the median and the quartiles of a sample of N values. If N is 0, all are 0.
type Spread struct {
	N      int     `json:"n,omitempty"`
	Q1     float64 `json:"q1"`
	Median float64 `json:"median"`
	Q3     float64 `json:"q3"`
}

// Quartiles returns the median and the quartiles of xs, interpolated between
// neighbors (the seventh method of Hyndman and Fan). It does not change xs.
func Quartiles(xs []float64) Spread {
	if len(xs) == 0 {
		return Spread{}
	}
	s := slices.Sorted(slices.Values(xs))
	at := func(q float64) float64 {
		pos := q * float64(len(s)-1)
		i := int(pos)
		if i+1 == len(s) {
			return s[i]
		}
		return s[i] + (pos-float64(i))*(s[i+1]-s[i])
	}
	return Spread{N: len(s), Q1: at(0.25), Median: at(0.5), Q3: at(0.75)}
}

// Percentile returns the value of sorted that the part q of them does not exceed (nearest rank).
// There must be a value.
func Percentile(sorted []uint64, q float64) uint64 {
	return sorted[max(int(math.Ceil(q*float64(len(sorted))))-1, 0)]
}
