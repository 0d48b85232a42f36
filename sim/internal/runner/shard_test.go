package runner

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// Each seed is in one shard, whether the shards count from 0 or from 1.
func TestShardsDivideSeeds(t *testing.T) {
	for _, from := range []int{0, 1} {
		for total := 3; total < 10; total++ {
			runs := map[uint64]int{}
			for i := range 3 {
				var s shard
				must(s.set(strconv.Itoa(from+i) + "/3"))
				part, err := s.of(seedRange{first: 5, n: total})
				must(err)
				if part.n < total/3 || part.n > total/3+1 {
					t.Errorf("shard %v of %d seeds has %d", s, total, part.n)
				}
				for k := range part.n {
					runs[part.first+uint64(k)]++
				}
			}
			for k := range total {
				if runs[5+uint64(k)] != 1 || len(runs) != total {
					t.Fatalf("runs of %d seeds from 5: %v", total, runs)
				}
			}
		}
	}
	for _, text := range []string{"", "3", "/3", "4/3", "-1/3", "0/0", "1/3/5", "1/9999999"} {
		if new(shard).set(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestReportTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for left, want := range map[time.Duration]time.Duration{20 * time.Second: 2 * time.Second, time.Hour: 5 * time.Second} {
			if got := ReportTime(time.Now().Add(left)); got != want {
				t.Errorf("of %v, %v are reserved, want %v", left, got, want)
			}
		}
	})
}
