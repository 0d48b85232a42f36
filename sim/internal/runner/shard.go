package runner

import (
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A shard is the value of -sim.shard: the part of a search that one of several machines runs. The zero value is the
// whole search.
type shard struct{ index, count int }

// Limits of shards. Those of -sim.for begin shardSeeds apart, which is more than a machine runs.
const (
	maxShards  = 1 << 20
	shardSeeds = 1e10
)

// set reads i/n. Kubernetes counts from 0 and GitLab from 1, so n/n is the same as 0/n.
func (s *shard) set(text string) error {
	index, count, _ := strings.Cut(text, "/")
	i, err1 := strconv.Atoi(index)
	n, err2 := strconv.Atoi(count)
	if err1 != nil || err2 != nil || i < 0 || i > n || n < 1 || n > maxShards {
		return fmt.Errorf("must be i/n, such as 2/8, where i counts from 0 or from 1, and n is at most %d", maxShards)
	}
	*s = shard{i % n, n}
	return nil
}

// of returns the shard's part of a range. The parts differ in length by one seed at most.
func (s shard) of(all seedRange) (seedRange, error) {
	switch {
	case s.count == 0:
		return all, nil
	case all.n < s.count:
		return all, errors.New("sim: -sim.shard divides a search: give -sim.for, or -sim.runs with at least one seed for each shard")
	}
	each, rest := all.n/s.count, all.n%s.count
	part := seedRange{first: all.first + uint64(s.index*each+min(s.index, rest)), n: each}
	if s.index < rest {
		part.n++
	}
	return part, nil
}

// ownSeeds returns the seeds that this process runs by -sim.runs.
func ownSeeds() (seedRange, error) {
	if flags.runs < 1 {
		return seedRange{}, fmt.Errorf("sim: -sim.runs=%d must be at least 1", flags.runs)
	}
	return flags.shard.of(seedRange{first: flags.seed.n, n: flags.runs})
}

// ReportTime returns how much of the time until the limit of go test is reserved for a report.
// A test replaces it.
var ReportTime = func(limit time.Time) time.Duration { return min(time.Until(limit)/10, 5*time.Second) }

// inTime yields the seeds, and how many came before each. If the time limit of go test leaves no room for the next one, it
// fails the test with the command that continues.
func (r seedRange) inTime(t *testing.T) iter.Seq2[int, uint64] {
	return func(yield func(int, uint64) bool) {
		limit, limited := t.Deadline()
		reserve, longest := ReportTime(limit), time.Duration(0)
		for i := range r.n {
			seed, begin := r.first+uint64(i), time.Now()
			if i > 0 && limited && !inSearch && limit.Sub(begin) < reserve+2*longest {
				t.Fatalf("sim: the time limit of go test (-timeout) is nearly over; %d of %d seeds have passed, %v; to run the others:\n\t%s",
					i, r.n, seedRange{first: r.first, n: i}, rangeCommand(exactPattern(t.Name()), seed, r.n-i))
			}
			if !yield(i, seed) {
				return
			}
			longest = max(longest, time.Since(begin))
		}
	}
}
