package loop

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestRounds(t *testing.T) {
	for name, test := range map[string]struct {
		steps      string // a [y]ield, an [e]mpty yield, a [g]osched or a [s]leep, and its ms
		reads      int64
		jobs       int
		mayGosched bool
	}{
		"the first round is full":      {"", 32, 0, true},
		"quick readers":                {"y0 y7 g7", 32, 0, true},
		"a round shrinks to fit":       {"y64", 4, 1, false},
		"a round that fits stays":      {"y64 y8 y7", 4, 1, false},
		"a round at most doubles":      {"y64 y0 y0", 16, 1, false},
		"slow readers get no share":    {"y640 y20 g100", 1, 1, true},
		"others fill the run queue":    {"e50 y50", 64, 0, true},
		"the largest round":            {"e50 y50 y50 y50", 128, 0, true},
		"slow readers beside others":   {"e46 y400", 8, 1, false},
		"the others have left":         {"e50 y50 y1", 32, 0, true},
		"within the share":             {"g10 y7 y7 y3", 32, 0, false},
		"after the share":              {"g10 y7 y7 y4", 32, 0, true},
		"many jobs leave a long share": {"g1000 y7 y7 y7 y7", 32, 0, false},
		"the longest share":            {"g60000" + strings.Repeat(" y5", 200), 32, 0, true},
		"a share is not extended":      {"g10 y7 y16", 16, 1, true},
		"a sleep ends the share":       {"g1000 s8 y0", 32, 0, true},
		"a new share after a sleep":    {"g10 s8 y16", 16, 1, false},
	} {
		var r rounds
		var now int64
		jobs := 0
		for step := range strings.FieldsSeq(test.steps) {
			ms, err := strconv.ParseInt(step[1:], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			began := now
			now += ms * int64(time.Millisecond)
			switch step[0] {
			case 'y':
				if r.addYield(began, now-began, now) {
					jobs++
				}
			case 'e':
				r.addEmptyYield(now - began)
			case 'g':
				r.addGosched(began, now)
			}
		}
		if r.reads() != test.reads || jobs != test.jobs || r.mayGosched(now) != test.mayGosched {
			t.Errorf("%s: got %d, %d and %v, want %+v", name, r.reads(), jobs, r.mayGosched(now), test)
		}
	}
}
