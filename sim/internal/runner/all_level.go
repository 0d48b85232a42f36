package runner

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// The levels of realism under -sim.all. The default stays, so that a released command line keeps its runs.
const (
	defaultRealism = 2
	bestRealism    = decision.MaxRealism
)

// recommendation is printed by a search below bestRealism.
const recommendation = "Use -sim.realism=4 to find more: it tries schedules that this level never does."

// Realism returns the level of realism of the worlds of -sim.all.
func Realism() int { return cmp.Or(flags.realism, defaultRealism) }

func setRealism(text string) (err error) {
	flags.realism, err = strconv.Atoi(text)
	switch {
	case !All():
		return errors.New("it needs -sim.all; a test of package sim calls World.SetRealism")
	case err != nil || flags.realism < defaultRealism || flags.realism > bestRealism:
		return fmt.Errorf("must be from %d to %d", defaultRealism, bestRealism)
	}
	return nil
}

func setDate(text string) (err error) {
	flags.date, err = time.Parse(time.DateOnly, text)
	switch {
	case !All():
		return errors.New("it needs -sim.all; a test of package sim calls World.SetDate")
	case err != nil || flags.date.Year() < 2000 || flags.date.Year() > 2199:
		return errors.New("must be a day of the years 2000 to 2199, such as 2027-03-31")
	}
	return nil
}

const day = 24 * time.Hour

// listedStart is the starting time in the list of -sim.replay or -sim.shrink, or zero.
var listedStart time.Time

// Start returns the time at which the world of a seed begins under -sim.all, from level 3 on.
func Start(seed uint64) time.Time {
	if !listedStart.IsZero() {
		return listedStart
	}
	return flags.date.Add(time.Duration(rand.NewPCG(seed, 0).Uint64() % uint64(day)))
}

// chooseLevel completes the flags for the level and the date. A list of decisions overrides them.
func chooseLevel() error {
	if !flags.date.IsZero() && Realism() < 3 {
		return errors.New("-sim.date needs -sim.realism=3 or higher")
	}
	if flags.date.IsZero() { // a certificate that was made today is valid all day tomorrow
		flags.date = time.Now().UTC().Truncate(day).Add(day)
	}
	file := cmp.Or(flags.shrink, flags.replay)
	if file == "" {
		return nil
	}
	l, err := decision.ReadFile(file)
	if err != nil {
		return nil // the test reads the file too, and fails
	}
	if level := max(l.Realism, defaultRealism); level != Realism() {
		if flags.realism != 0 {
			fmt.Fprintf(os.Stderr, "sim: -sim.realism is ignored, because the decisions in %s belong to level %d\n", file, level)
		}
		flags.realism = level
	}
	if Realism() >= 3 && !l.Start.IsZero() {
		listedStart, flags.date = l.Start, l.Start.Truncate(day)
	}
	if Realism() >= 3 && flags.shrink == "" {
		return restartAt(Start(l.Seed))
	}
	return nil
}

// startVariable has the time that the overlay shows to init functions, in nanoseconds since 1970.
const startVariable = "RINGTAIL_SIM_START"

// ownStart is the value of startVariable with which this process has begun.
var ownStart = take(startVariable)

func startValue(start time.Time) string { return strconv.FormatInt(start.UnixNano(), 10) }

// restartAt executes the test binary again, unless its init functions have seen this time.
// It passes resultsFile on, because the new process reports a stale replay there.
func restartAt(start time.Time) error {
	if ownStart == startValue(start) {
		return nil
	}
	binary, err := os.Executable()
	if err == nil {
		env := append(os.Environ(), startVariable+"="+startValue(start), resultsVariable+"="+resultsFile)
		err = syscall.Exec(binary, append(os.Args, programArgs...), env)
	}
	return fmt.Errorf("starting the test binary at the time of the decisions: %w", err)
}

// levelFlags returns the flags that give a child or a printed command the level and the date of this process.
func levelFlags() (words []string) {
	if flags.realism != 0 {
		words = append(words, fmt.Sprintf("-sim.realism=%d", flags.realism))
	}
	if Realism() >= 3 {
		words = append(words, "-sim.date="+flags.date.Format(time.DateOnly))
	}
	return words
}
