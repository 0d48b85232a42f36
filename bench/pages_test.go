package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/bench/internal/report"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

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
		testenv.Document(t, page, []byte(text))
	}
	testenv.Document(t, "../docs/reference/benchmarks.svg", []byte(r.Chart()))
}

// A TUN's offloads do nothing for small packets. If gVisor is much faster with them there, its two
// columns differ in more than the offloads, and one of our ratios is too high.
func TestRivalIsTheSameInBothColumns(t *testing.T) {
	r, err := report.Load("figures.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, work := range []string{"connect", "udp-rtt", "udp-flows", "echo-64"} {
		var ratios []float64 // unlike absolute figures, these don't vary with the machine's speed
		for _, ratio := range r.Ratios {
			if ratio.Workload == work && strings.HasPrefix(ratio.Against, "gvisor-tun") {
				ratios = append(ratios, ratio.Median)
			}
		}
		if len(ratios) != 2 || slices.Max(ratios) > 1.2*slices.Min(ratios) {
			t.Errorf("%s: the ratios to gVisor are %v with and without offloads", work, ratios)
		}
	}
}
