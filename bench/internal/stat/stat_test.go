package stat

import "testing"

func TestQuartiles(t *testing.T) {
	for _, tt := range []struct {
		in   []float64
		want Spread
	}{
		{nil, Spread{}},
		{[]float64{3}, Spread{1, 3, 3, 3}},
		{[]float64{4, 2}, Spread{2, 2.5, 3, 3.5}},
		{[]float64{5, 1, 4, 2, 3}, Spread{5, 2, 3, 4}},
		{[]float64{1, 2, 3, 4}, Spread{4, 1.75, 2.5, 3.25}},
	} {
		if got := Quartiles(tt.in); got != tt.want {
			t.Errorf("Quartiles(%v) = %v, want %v", tt.in, got, tt.want)
		}
	}
	in := []float64{2, 1}
	if Quartiles(in); in[0] != 2 {
		t.Error("Quartiles has sorted what it was given")
	}
}

func TestPercentile(t *testing.T) {
	times := make([]uint64, 1000)
	for i := range times {
		times[i] = uint64(i + 1)
	}
	for q, want := range map[float64]uint64{0: 1, 0.5: 500, 0.999: 999, 1: 1000} {
		if got := Percentile(times, q); got != want {
			t.Errorf("percentile %v of 1 to 1000 is %d, want %d", q, got, want)
		}
	}
}
