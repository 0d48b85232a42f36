package main

import (
	"errors"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/spelling"
)

// A secondsFlag is a flag whose value is a number of seconds, as in ping(8) and nc(1), or a
// duration with its unit, such as 200ms.
type secondsFlag time.Duration

func (s *secondsFlag) Set(text string) error {
	text = spelling.Number(spelling.Word(text))
	if strings.Trim(text, "0123456789.-") == "" {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return errors.New("want seconds, as in 0.2, or a time with its unit, as in 200ms")
	}
	*s = secondsFlag(d)
	return nil
}

func (s *secondsFlag) String() string { return time.Duration(*s).String() }
func (s *secondsFlag) Type() string   { return "seconds" }
