//go:build overlay

package overlay

import (
	"regexp"
	"strings"
	"testing"
)

// These tests run testdata/bubbles/network_test.go. Package ringtailtest has those for plain go test.

func searchCoversRingtailtest(t *testing.T, run func(args ...string) string) {
	search := func(test, runs string) string {
		return run("-sim.all", "-sim.runs="+runs, "-test.v", "-test.run=Network"+test)
	}
	at := func(comment string) string { return placeOf(t, "network_test.go", comment) }
	const always, hang = `\(100%\): `, ": the synctest bubble did not end within Link.Timeout\n"
	for test, pattern := range map[string]string{
		"Hangs":    always + at("the read") + hang,
		"Polls":    always + at("the loop") + hang,
		"Leaks":    always + "panic: deadlock: main .* at " + at("the leak"),
		"Panics":   always + "panic: wrong at " + at("the panic"),
		"Parallel": `(?s)(--- PASS: TestNetworkParallel/\d/split .*){3}\nPASS\n`,
		"Resolves": `(?s)--- PASS: TestNetworkResolves/split .*\nPASS\n`,
	} {
		t.Run(test, func(t *testing.T) { wantPatterns(t, search(test, "3"), pattern) })
	}

	dir := build(t)
	t.Run("printed commands repeat a race", func(t *testing.T) {
		out := search("LateWaiter", "24")
		wantPatterns(t, out, `\d of 24 seeds failed`, "preempted at "+at("the late waiter")+" ")
		for _, flag := range []string{"seed", "replay"} {
			command := regexp.MustCompile(`\tringtail sim test .*-sim\.` + flag + `=.*`).FindString(out)
			if command == "" {
				t.Fatalf("no command with -sim.%s:\n%s", flag, out)
			}
			again, _ := shell(t, dir, "cd testdata/bubbles && "+command+" -vet=off -sim.dir="+dir).CombinedOutput()
			wantPatterns(t, string(again), "the response is dropped")
		}
	})
	t.Run("printed seeds keep a failure", func(t *testing.T) {
		out := search("Impatient", "4")
		m := regexp.MustCompile(`(?s)\tshop: Seed: (\d+)\s+client: Seed: (\d+).*?(request \d+ fails after \S+)`).FindStringSubmatch(out)
		if m == nil {
			t.Fatalf("the report lacks the seeds:\n%s", out)
		}
		plain, _ := shell(t, dir, "go test -vet=off ./testdata/bubbles -run NetworkImpatient -server="+m[1]+" -client="+m[2]).CombinedOutput()
		wantPatterns(t, string(plain), `/seed=1 .*\n.*`+m[3]+`\n`)
	})
}

// The watchdog of ringtailtest stops the world every two seconds, to look at all stacks. That must
// not change the run, and a wait for a mutex is no standstill here.
func ringtailtestRepeats(t *testing.T, run func(args ...string) string) {
	const test = "-test.run=NetworkComputes"
	out := run(test, "-test.count=2") + run(test, "-compute=4.5s")
	if len(resultsIn(out)["TestNetworkComputes"]) != 1 || strings.Count(out, "PASS\n") != 2 || strings.Contains(out, "ringtailtest:") {
		t.Errorf("want the same result three times, and no diagnosis:\n%s", out)
	}

	out = run("-test.run=NetworkDraws", "-sim.seed=random")
	m := regexp.MustCompile(`(?s)(it draws \d+\n).*To repeat this run.*ringtail sim test .*(-sim\.seed=\d+)\n`).FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("the command lacks the seed:\n%s", out)
	}
	wantPatterns(t, run("-test.run=NetworkDraws", m[2]), m[1])
}
