package netapitest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Each row with a difference has a reason, and each row with a reason has a difference.
func TestDifferencesHaveReasons(t *testing.T) {
	seen := map[string]bool{}
	for _, r := range table {
		if seen[r.name] {
			t.Errorf("%s stands there twice", r.name)
		}
		seen[r.name] = true
		if (r.ours == "") != (r.why == "") {
			t.Errorf("%s: a difference and its reason go together", r.name)
		}
		kernel, ours := r.expected(false), r.expected(true)
		for _, n := range parse(r.ours) {
			if slices.Contains(kernel, n) || !slices.Contains(ours, n) {
				t.Errorf("%s: %s: is no difference", r.name, n.call)
			}
		}
	}
}

// TestDocument checks that docs/reference/differences.md lists exactly the differences of the table.
func TestDocument(t *testing.T) {
	var want strings.Builder
	for _, r := range table {
		if r.why != "" {
			fmt.Fprintf(&want, "- %s\n", r.why)
		}
	}
	page, err := os.ReadFile("../../../docs/reference/differences.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(strings.ReplaceAll(string(page), "\r\n", "\n"), "\n\n"+want.String()+"\n") {
		t.Errorf("the section on the net API in docs/reference/differences.md must have this list:\n%s", &want)
	}
}
