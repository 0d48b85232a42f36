package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
)

// A seedFlag is the value of -sim.seed: a number, or the word random. For random it picks a number
// for the process. It prints the number at once, because a goroutine that panics ends the process
// without a report.
type seedFlag struct {
	n     *uint64
	given bool // by the command line
}

func (s *seedFlag) String() string {
	if s.n == nil {
		return "" // package flag calls String on a zero value, to find out whether the default is one
	}
	return strconv.FormatUint(*s.n, 10)
}

func (s *seedFlag) Set(text string) (err error) {
	s.given = true
	if text == "random" {
		*s.n = randomSeed()
		fmt.Fprintf(os.Stderr, "sim: the random seed is %d\n", *s.n)
		return nil
	}
	if *s.n, err = strconv.ParseUint(text, 0, 64); err != nil {
		return errors.New("must be a number from 0 to 2^64-1, or random")
	}
	return nil
}

func (s *seedFlag) Get() any { return *s.n }

// randomSeed returns a seed of 32 bits. That is short enough to be copied, and two searches hardly
// ever get the same.
func randomSeed() uint64 { return uint64(rand.Uint32()) }
