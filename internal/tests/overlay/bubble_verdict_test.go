//go:build overlay

package overlay

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// placeOf returns the place of the line that ends with a comment, in a file of testdata/bubbles.
func placeOf(t *testing.T, file, comment string) string {
	text, err := os.ReadFile("testdata/bubbles/" + file)
	before, _, found := strings.Cut(string(text), "// "+comment+"\n")
	if !found {
		t.Fatalf("%s lacks the comment %q (%v)", file, comment, err)
	}
	return fmt.Sprintf("%s:%d", file, 1+strings.Count(before, "\n"))
}

func failuresAreNotSkipped(t *testing.T, run func(args ...string) string) {
	const failure = `\(100%\): `
	const wrong = failure + `verdict_test.go:\d+: wrong\n`
	for test, pattern := range map[string]string{
		"Hangs":                failure + placeOf(t, "verdict_test.go", "the hang") + ": .* did not end, and only the keep-alives(?s:.*)-sim.seed=1",
		"BareStackHangs":       failure + ".* did not end, and only the keep-alives",
		"AwaitsDeadline":       "--- PASS",
		"AwaitsTimer":          "--- PASS",
		"AwaitsKeepAlive":      "--- PASS",
		"OwnHostHasNoRoute":    failure + ".*network is unreachable(?s:.*)Config.Pcap",
		"NeedsInternet":        "it needs the network outside.*\n--- SKIP",
		"NeedsRecords":         "it needs the network outside.*\n--- SKIP",
		"FailsAfterInternet":   wrong,
		"SleepsAfterInternet":  failure + ".*test timed out",
		"CrashesAfterInternet": failure + "panic: wrong",
		"SleepsForInternet":    "it needs the network outside.*\n--- SKIP",
		"FailsBeforeProgram":   wrong,
		"FailsBeforeFinalizer": wrong,
		"LeavesSleeper":        wrong,
		"PanicsBeforeProgram":  failure + "panic: wrong at verdict_test.go",
		"Exits":                failure + "unexpected call to os.Exit",
	} {
		t.Run(test, func(t *testing.T) { wantPatterns(t, run("-sim.all", "-test.v", "-test.run=Verdict"+test), pattern) })
	}
	if *published { // it takes half a minute
		wantPatterns(t, run("-sim.all", "-sim.runs=1000", "-test.run=Endless"),
			failure+placeOf(t, "verdict_test.go", "the endless wait")+": .* did not end\n", "no further seed")
	}
}

func printedSeedsKeepTheLosses(t *testing.T, run func(args ...string) string) {
	out := run("-sim.all", "-test.run=Kept")
	m := regexp.MustCompile(`(?s)10.0.0.1/24]: Seed: (\d+).*10.0.0.2/24]: Seed: (\d+).*(it took \S+)`).FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("the report lacks the seeds:\n%s", out)
	}
	wantPatterns(t, run("-test.run=Kept", "-server="+m[1], "-client="+m[2]), m[3])
}
