package typo

import (
	"strings"
	"testing"
)

func TestNearest(t *testing.T) {
	commands := []string{"completion", "demo", "drivers", "nc", "ping", "proxy", "script", "serve", "version"}
	drivers := []string{"afxdp", "dpdk", "loopback", "packet", "tap"}
	for _, test := range []struct {
		word  string
		known []string
		want  string
	}{
		{"tpa", drivers, "tap"},
		{"tab", drivers, "tap"},
		{"TAP", drivers, "tap"},
		{"pakcet", drivers, "packet"},
		{"af_xdp", drivers, "afxdp"},
		{"loop", drivers, "loopback"},
		{"eth0", drivers, ""},
		{"x", drivers, ""},
		{"", drivers, ""},
		{"sevre", commands, "serve"},
		{"server", commands, "serve"},
		{"pign", commands, "ping"},
		{"comp", commands, "completion"},
		{"frobnicate", commands, ""},
		{"d", commands, ""}, // demo or drivers
		{"max-con", []string{"max-conns", "max-conns-per-peer"}, "max-conns"},
		{strings.Repeat("x", 1<<20), commands, ""},
		{"tap", nil, ""},
	} {
		if got := Nearest(test.word, test.known); got != test.want {
			t.Errorf("%.20q is taken for %q, want %q", test.word, got, test.want)
		}
	}
	if got := Hint("tpa", drivers); got != " (did you mean tap?)" {
		t.Errorf("the hint is %q", got)
	}
	if got := Hint("eth0", drivers); got != "" {
		t.Errorf("there is the hint %q", got)
	}
}

// The distance is the same in both directions, and between the bounds that the lengths set.
func FuzzDistance(f *testing.F) {
	f.Add("tap", "tpa")
	f.Fuzz(func(t *testing.T, a, b string) {
		if len(a)+len(b) > 200 {
			return
		}
		d := distance(a, b)
		if d != distance(b, a) || (d == 0) != (a == b) || d > max(len(a), len(b)) || d < abs(len(a)-len(b)) {
			t.Errorf("%q and %q are %d and %d edits apart", a, b, d, distance(b, a))
		}
	})
}
