package search

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var seeds = flag.Int("seeds", 100, "how many seeds each test runs")

var tests = []struct {
	dir, name string
	failure   string // a part of the message with which the test finds its bug; empty: it must pass
	percent   int    // how many of 100 seeds must find the bug, at least
}{
	{"raftwal", "TestAppendsAfterARestart", "accepts no append: segment is sealed", 20},
	{"raftwal", "TestNoDamagedEntry", "is damaged", 1},
	{"nats", "TestPurgedStreamStaysEmpty", "and the stream has it again", 5},
	{"raft", "TestNodesAgreeAndRecover", "leadership transfer in progress)", 1},
	{"badger", "TestDeletedKeyStaysDeleted", "the key was deleted", 100},
	{"badger", "TestCommitsAreKept", "after transaction", 1},
	{"pogreb", "TestWriteAfterATornWriteIsKept", "the key was synced", 100},
	{"pogreb", "TestWritesAreKept", "was synced, and has 0 bytes", 10},
	{"bbolt", "TestCommitsAreKept", "", 0},
	{"pebble", "TestCommitsAreKept", "", 0},
	{"sqlite", "TestCommitsAreKept", "", 0},
	{"sqlite", "TestDeletedJournal", "", 0},
	{"sqlite", "TestTruncatedJournal", "", 0},
	{"sqlite", "TestWriteAheadLog", "", 0},
}

func TestBugsAreFoundWithoutFalseAlarms(t *testing.T) {
	dir := t.TempDir()
	ringtail := filepath.Join(dir, "ringtail")
	run := func(t *testing.T, name string, args ...string) (output string, err error) {
		out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
		return string(out), err
	}
	if out, err := run(t, "go", "build", "-C", "../../..", "-o", ringtail, "./cmd/ringtail"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, test := range tests {
		t.Run(test.dir+"/"+test.name, func(t *testing.T) {
			t.Parallel()
			tmp := t.TempDir()
			binary := filepath.Join(tmp, "test")
			if out, err := run(t, ringtail, "sim", "test", "-c", "-vet=off", "-o", binary, "./"+test.dir); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			found := 0
			for seed := 1; seed <= *seeds; seed++ {
				out, err := run(t, binary, "-test.v", "-test.run=^"+test.name+"$", fmt.Sprint("-sim.seed=", seed), "-sim.dir="+tmp)
				switch {
				case err == nil && strings.Contains(out, "--- PASS: "+test.name):
				case test.failure != "" && strings.Contains(out, test.failure):
					found++
				default:
					t.Fatalf("seed %d: %v\n%s", seed, err, out)
				}
			}
			t.Logf("%d of %d seeds fail", found, *seeds)
			if 100*found < test.percent**seeds {
				t.Errorf("at least %d%% of the seeds must find the bug", test.percent)
			}
		})
	}
}
