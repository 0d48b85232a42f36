package main

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/bench/internal/report"
)

var update = flag.Bool("update", false, "rewrite the figures of the pages from figures.json")

// TestPages checks that figures.json has the whole table, and that the pages show its figures.
func TestPages(t *testing.T) {
	r, err := report.Load("figures.json")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(r.Ratios, report.Rows, func(a report.Ratio, b report.Row) bool { return a.Key == b.Key && a.Median > 0 }) {
		t.Fatalf("figures.json lacks a figure for some row of the table: run go -C bench run -tags dpdk . --out figures.json")
	}
	const begin, end = "<!-- figures -->\n", "<!-- end of figures -->\n"
	for page, want := range map[string]string{"../docs/reference/benchmarks.md": r.Manual(), "../README.md": r.Readme()} {
		data, err := os.ReadFile(page)
		before, rest, _ := strings.Cut(string(data), begin)
		got, after, found := strings.Cut(rest, end)
		switch {
		case !found:
			t.Errorf("%s lacks the lines %q and %q (%v)", page, begin, end, err)
		case *update:
			if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
				t.Error(err)
			}
		case got != want:
			t.Errorf("%s differs from figures.json: run go -C bench test . -run TestPages -update", page)
		}
	}
}
