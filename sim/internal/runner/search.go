package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A search runs a test with one seed after the other, until a seed fails or the time is over: this
// is -sim.for. There is a child process for each CPU, which runs a range of seeds.
type search struct {
	t        *testing.T
	begin    time.Time
	end      time.Time // no child starts later, except the first
	first    uint64    // the first seed
	assigned uint64    // how many seeds were given to children
	nextSize int       // how many seeds the next child gets
	isolated bool      // a run has tainted its process, so each child gets one seed
	longest  time.Duration
	passed   uint64
	killed   []seedRange // children that were still running at the end
	failed   *seedRange
	cases    caseCounts
	pageDir  string // for the children's data of -sim.report
}

// A seedRange is the seeds of one child, and their result.
type seedRange struct {
	first  uint64
	n      int
	took   time.Duration
	output string
	err    error // of the process
}

func (r seedRange) String() string {
	if r.n == 1 {
		return fmt.Sprint(r.first)
	}
	return fmt.Sprintf("from %d to %d", r.first, r.first+uint64(r.n)-1)
}

const (
	rangeTime     = 1500 * time.Millisecond // how long a child should take, so that its start costs little
	firstLimit    = 5 * time.Minute         // for children that start before one has passed
	minLimit      = time.Minute             // for the others
	lastRangeTime = 10 * time.Second        // reserved for the last children, before the time limit of go test
	reportReserve = 2 * time.Second         // reserved after them, for the report
)

// Search implements -sim.for, and reports whether that flag was given. It runs the test in child processes,
// and prints its progress at each interval. If a seed fails, Search ends the test with that seed's report.
func Search(t *testing.T, interval time.Duration) bool {
	t.Helper()
	if flags.search == 0 {
		return false
	}
	if err := checkSearch(); err != nil {
		t.Fatal(err)
	}
	s := &search{t: t, begin: time.Now(), first: flags.seed.n, nextSize: 1, cases: caseCounts{}, pageDir: pageDir(t)}
	if !flags.seed.given {
		s.first = randomSeed() // so that each search tries other seeds
	}
	s.first += uint64(flags.shard.index) * shardSeeds
	s.end = s.begin.Add(flags.search)
	ctx, limited := t.Context(), ""
	if limit, ok := t.Deadline(); ok {
		limit = limit.Add(-reportReserve)
		if last := limit.Add(-lastRangeTime); last.Before(s.end) {
			s.end = last
			limited = fmt.Sprintf("; the time limit of go test allowed only %v of %v: raise -timeout, or disable it with -timeout=0",
				max(0, time.Until(last)).Round(time.Second), flags.search)
		}
		var cancel func()
		ctx, cancel = context.WithDeadline(ctx, limit)
		defer cancel()
	}
	fmt.Fprintf(os.Stderr, "sim: %s: seeds from %d on, for %v\n", t.Name(), s.first, max(0, time.Until(s.end)).Round(time.Second))
	s.run(ctx, interval)
	switch {
	case s.failed != nil:
		t.Fatal(s.report() + s.page())
	case s.passed == 0:
		t.Fatalf("sim: no seed has finished%s; to see where the first seed is stuck:\n\t%s", limited, command(t, "sim.seed", fmt.Sprint(s.first)))
	}
	all := seedRange{first: s.first, n: int(s.assigned)}
	fmt.Fprintf(os.Stderr, "sim: %s: %s, %v%s%s\n", t.Name(), s.speed(), all, s.unfinished(), limited)
	s.cases.check(t, s.passed)
	return true
}

// checkSearch returns an error if a flag contradicts -sim.for.
func checkSearch() error {
	const begin = "sim: -sim.for cannot be combined with "
	switch {
	case flags.search < 0:
		return fmt.Errorf("sim: -sim.for=%v must be above zero", flags.search)
	case flags.runs != 1:
		return errors.New(begin + "-sim.runs: limit the search either by time or by the number of seeds")
	case flags.replay != "" || flags.shrink != "":
		return errors.New(begin + "-sim.replay or -sim.shrink, which run only the seed in their file")
	case flags.record != "":
		return errors.New(begin + "-sim.record, because the search runs in several processes; a failing seed saves its decisions anyway")
	}
	return nil
}

// run runs children until one fails or the time is over.
func (s *search) run(ctx context.Context, interval time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ticks := time.NewTicker(interval)
	defer ticks.Stop()
	done := make(chan seedRange)
	for running := 0; ; {
		for ; running < runtime.GOMAXPROCS(0) && s.failed == nil && (s.assigned == 0 || time.Now().Before(s.end)); running++ {
			r, limit := s.next(), s.limit()
			go func() {
				s.runRange(ctx, &r, limit)
				done <- r
			}()
		}
		if running == 0 {
			return
		}
		select {
		case r := <-done:
			running--
			if s.add(r, ctx.Err() != nil); s.failed != nil {
				cancel()
			}
		case <-ticks.C:
			fmt.Fprintf(os.Stderr, "sim: %s: %s, %v to go\n", s.t.Name(), s.speed(), max(0, time.Until(s.end)).Round(time.Second))
		}
	}
}

// next returns the seeds of the next child: fewer if the time is nearly over.
func (s *search) next() seedRange {
	n := s.nextSize
	if s.isolated {
		n = 1
	}
	if left := time.Until(s.end); left < rangeTime {
		n = max(1, int(float64(n)*left.Seconds()/rangeTime.Seconds()))
	}
	r := seedRange{first: s.first + s.assigned, n: n}
	s.assigned += uint64(n)
	return r
}

// limit returns how long a child may take. A test that takes much longer than others never ends,
// which is a failure with a report: see sim's watchdog.
func (s *search) limit() time.Duration {
	if s.longest == 0 {
		return firstLimit
	}
	return max(minLimit, 20*s.longest)
}

func (s *search) runRange(ctx context.Context, r *seedRange, limit time.Duration) {
	begin := time.Now()
	r.output, r.err = runChild(ctx, s.t, searchVariable, limit,
		fmt.Sprintf("-sim.seed=%d", r.first), fmt.Sprintf("-sim.runs=%d", r.n), "-sim.dir="+flags.dir, "-sim.report="+s.pageDir, "-sim.record="+flags.record)
	r.took = time.Since(begin)
}

// add records the result of a child. ended is true if the search was over before the child.
func (s *search) add(r seedRange, ended bool) {
	switch {
	case r.err == nil && !seedLine.MatchString(r.output):
		r.err = errors.New("the test does not reach sim.Test when it runs in its own process")
		s.failed = &r
	case r.err == nil:
		s.passed += uint64(r.n)
		s.cases.addOutput(r.output)
		s.isolated = s.isolated || strings.Contains(r.output, taintedLine)
		s.longest = max(s.longest, r.took)
		// At most 8 times as many, as the first seeds may be quick ones.
		s.nextSize = max(1, min(8*r.n, int(float64(r.n)*rangeTime.Seconds()/r.took.Seconds())))
	case ended:
		s.killed = append(s.killed, r)
	case s.failed == nil:
		s.failed = &r
	}
}

// speed returns how many seeds have passed, and their rate.
func (s *search) speed() string {
	return fmt.Sprintf("passed seeds: %d (%.3g a second)", s.passed, float64(s.passed)/time.Since(s.begin).Seconds())
}

// unfinished lists the ranges that had not ended. Some of their seeds may have passed.
func (s *search) unfinished() string {
	text := ""
	for _, r := range s.killed {
		text += fmt.Sprintf("; %v had not finished", r)
	}
	return text
}

// seedLine matches what a child prints before each seed.
var seedLine = regexp.MustCompile(`\S+\.go:\d+: sim: seed (\d+)\n`)

// lastSeed returns the last seed that a child has begun, and the output since then. If it has begun none, rest is the whole output.
func lastSeed(output string) (seed uint64, rest string, ok bool) {
	all := seedLine.FindAllStringSubmatchIndex(output, -1)
	if len(all) == 0 {
		return 0, output, false
	}
	last := all[len(all)-1]
	seed, err := strconv.ParseUint(output[last[2]:last[3]], 10, 64)
	must(err)
	return seed, output[last[1]:], true
}

// testingLine matches the lines that package testing prints around the output of a test.
var testingLine = regexp.MustCompile(`(?m)^(?:=== |\s*--- |FAIL$).*\n`)

// report returns the child's output about the seed that failed. If that run ended its process, the
// output may have no report of the world. Then a run of that seed alone records its decisions.
func (s *search) report() string {
	r := s.failed
	var exit *exec.ExitError
	seed, output, ok := lastSeed(r.output)
	if !ok || !errors.As(r.err, &exit) {
		return fmt.Sprintf("sim: seeds %v: %v\n%s", r, r.err, r.output)
	}
	output = "\n" + strings.TrimSpace(testingLine.ReplaceAllString(output, ""))
	text := fmt.Sprintf("sim: seed %d fails, and %d others have passed:%s", seed, s.passed+seed-r.first, strings.ReplaceAll(output, "\n    ", "\n"))
	if strings.Contains(output, toRepeat) {
		return text
	}
	name := filepath.Join(flags.dir, reportName(s.t, seed)+listSuffix)
	alone := tryAlone(s.t, seed, "-sim.record="+name)
	text += fmt.Sprintf("\n%s %s\n", ReportBegin, repeatText(s.t, seed, alone, rangeCommand(exactPattern(s.t.Name()), r.first, r.n)))
	if alone == failsAlone {
		text += fmt.Sprintf("its decisions: %s; to find out which of them cause the failure:\n\t%s", name, command(s.t, "sim.shrink", name))
	}
	return text
}
