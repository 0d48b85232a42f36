package main

import (
	"testing"
	"time"
)

func TestSeconds(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0.2": 200 * time.Millisecond, "3": 3 * time.Second, ".5": time.Second / 2, "0": 0, "-1": -time.Second,
		"2e-1": 200 * time.Millisecond, "200ms": 200 * time.Millisecond, "1m30s": 90 * time.Second,
	} {
		var s secondsFlag
		if err := s.Set(text); err != nil || time.Duration(s) != want {
			t.Errorf("%q is %v, %v; want %v", text, time.Duration(s), err, want)
		}
	}
	for _, text := range []string{"", ".", "-", "inf", "NaN", "0x1p3", "1.2.3", "1 s", "99999999999"} {
		var s secondsFlag
		if err := s.Set(text); err == nil {
			t.Errorf("%q is taken for %v", text, time.Duration(s))
		}
	}
}
