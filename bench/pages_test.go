package main

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/bench/internal/report"
)

var update = flag.Bool("update", false, "rewrite the figures of the pages from figures.json and cores.json")

// TestPages checks that figures.json has the whole table, and that the pages show its figures and
// those of cores.json.
func TestPages(t *testing.T) {
	r, err := report.Load("figures.json")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(r.Ratios, report.Rows, func(a report.Ratio, b report.Row) bool { return a.Key == b.Key && a.Median > 0 }) {
		t.Fatalf("figures.json lacks a figure for some row of the table: run go -C bench run -tags dpdk . --out figures.json --merge")
	}
	cores, err := report.Load("cores.json")
	if err != nil {
		t.Fatal(err)
	}
	manual := r.Manual()
	manual["cores"] = cores.ScalingInManual(r)
	for page, blocks := range map[string]map[string]string{"../docs/reference/benchmarks.md": manual, "../README.md": r.Readme()} {
		data, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		text := string(data)
		for name, block := range blocks {
			begin, end := "<!-- "+name+" -->\n", "<!-- end of "+name+" -->\n"
			before, rest, _ := strings.Cut(text, begin)
			_, after, found := strings.Cut(rest, end)
			if !found {
				t.Fatalf("%s lacks the lines %q and %q", page, begin, end)
			}
			text = before + begin + block + end + after
		}
		checkFile(t, page, text)
	}
	checkFile(t, "../docs/reference/benchmarks.svg", r.Chart())
}

// checkFile compares a file with its generated contents, or rewrites it with -update.
func checkFile(t *testing.T, file, want string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, _ := os.ReadFile(file); string(got) != want {
		t.Errorf("%s differs from the recorded figures: run go -C bench test . -run TestPages -update", file)
	}
}
