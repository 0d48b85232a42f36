package examples_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// figures matches the parts of TestOrder's output that are equal on all machines: the seed,
// the line numbers, the number of decisions, and the lost and late frames.
var figures = regexp.MustCompile(`seed[ =-]\d+|order_test\.go:\d+|decisions, \d+|\w+ of \d+ decisions|(up|down) \d+ (lost|jitter) \w+|\d+ by \w+`)

// The output of order_test.go is as the documents show it.
func TestOrderOutput(t *testing.T) {
	dir := t.TempDir()
	failed, found := repeat(t, "TestOrder", "-sim.runs=1000", "-sim.dir="+dir)
	if !failed || !strings.Contains(found, fmt.Sprintf("-sim.seed=%d\n", orderSeed)) {
		t.Fatalf("seed %d should be the first that fails:\n%s", orderSeed, found)
	}
	failed, shrunk := repeat(t, "TestOrder", "-sim.shrink="+filepath.Join(dir, fmt.Sprintf("TestOrder-seed-%d.decisions", orderSeed)))
	if !failed || strings.Count(shrunk, "HTTP/1.1 200 OK") != 1 || !strings.Contains(shrunk, "3 by drop") {
		t.Fatalf("one late answer should be left, for three lost ones:\n%s", shrunk)
	}
	printed := map[string]bool{}
	for _, f := range figures.FindAllString(found+shrunk, -1) {
		printed[f] = true
	}
	doc, err := os.ReadFile("../../docs/guides/sim.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$").FindAllString(string(doc), -1) {
		if !strings.Contains(block, "order_test.go:") {
			continue
		}
		for _, f := range figures.FindAllString(block, -1) {
			if !printed[f] {
				t.Errorf("sim.md quotes %q, which TestOrder does not print:\n%s%s", f, found, shrunk)
			}
		}
	}
}
