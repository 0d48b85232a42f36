package raft

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// The planted bug is found, and the seed that shows it passes without the bug.
func TestPlantedBug(t *testing.T) {
	run := func(args ...string) string {
		args = append(args, "-test.run=^TestRaft$", "-sim.dir="+t.TempDir())
		out, _ := exec.CommandContext(t.Context(), os.Args[0], args...).CombinedOutput()
		return string(out)
	}
	found := run("-forget", "-sim.runs=200")
	seed := regexp.MustCompile(`(?s)was acknowledged, and is lost.*this was seed (\d+).* -forget -sim\.seed=`).FindStringSubmatch(found)
	if seed == nil {
		t.Fatalf("no seed shows it:\n%s", found)
	}
	alone, again := "-sim.seed="+seed[1], ""
	for tries := 0; !strings.Contains(again, "is lost"); tries++ { // some of raft's decisions do not depend on the seed
		if again = run("-forget", alone); tries == 10 && !strings.Contains(again, "is lost") {
			t.Fatalf("%s does not show it again:\n%s", alone, again)
		}
	}
	if sound := run(alone); sound != "PASS\n" {
		t.Errorf("without the bug:\n%s", sound)
	}
}
