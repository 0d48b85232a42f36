//go:build overlay

package overlay

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

var published = flag.Bool("published", false, "run the slow tests of -sim.all, among them those of published modules; needs root")

// A publishedModule is a copy of a module. Its commands run in a network namespace that has only a loopback interface.
type publishedModule struct {
	dir, ringtail string
	namespace     *netlab.Namespace
}

// download copies a module, and prepares the search of some packages, or else of its root.
func download(t *testing.T, module string, packages ...string) publishedModule {
	if !*published {
		t.Skip("needs -published")
	}
	testenv.Need(t, "netns", netlab.Available())
	m := publishedModule{t.TempDir(), filepath.Join(build(t), "ringtail"), netlab.New(t).Namespace("tests")}
	run := func(args ...string) []byte {
		out, err := exec.Command("go", append([]string{"-C", m.dir}, args...)...).Output()
		if err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
		return out
	}
	var found struct{ Dir string }
	if err := json.Unmarshal(run("mod", "download", "-json", module), &found); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(m.dir, os.DirFS(found.Dir)); err != nil {
		t.Fatal(err)
	}
	run("list", "-deps", "-test", "./...") // downloads what the namespace cannot
	// The workspace of -sim.all may need further files of modules.
	dryRun := append([]string{"sim", "test", "-C", m.dir, "-sim.all", "-n"}, packages...)
	if out, err := exec.Command(m.ringtail, dryRun...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return m
}

// test runs a command of go test or of ringtail sim test.
func (m publishedModule) test(t *testing.T, program, args string) testReport {
	c := m.namespace.Command(program, strings.Fields(args+" -short -json -vet=off -count=1")...)
	c.Dir, c.Env = m.dir, append(os.Environ(), "GOPROXY=off", "TMPDIR="+filepath.Dir(m.ringtail))
	return readReport(t, c)
}

func TestPublishedModulesPass(t *testing.T) {
	for _, group := range []struct {
		percent int
		modules []string
	}{
		{99, []string{
			"github.com/hashicorp/memberlist@v0.7.0", "github.com/hashicorp/go-retryablehttp@v0.7.8", "github.com/mochi-mqtt/server/v2@v2.7.9",
			"github.com/gorilla/websocket@v1.5.3", "github.com/hashicorp/yamux@v0.1.2",
		}},
		{95, []string{"github.com/alicebob/miniredis/v2@v2.41.0", "github.com/sourcegraph/jsonrpc2@v0.2.5", "github.com/pires/go-proxyproto@v0.8.1"}},
	} {
		native, simulated := 0, 0
		for _, module := range group.modules {
			m := download(t, module)
			// One seed shows whether a test works in the simulator. A search would also find the flaky ones.
			want, got := m.test(t, "go", "test"), m.test(t, m.ringtail, "sim test -sim.all -sim.date=2027-03-31 -sim.runs=1")
			for test, action := range want.actions {
				if action != "pass" || strings.Contains(test, "/") {
					continue
				}
				native++
				if got.actions[test] == "pass" {
					simulated++
				} else {
					t.Logf("%s: %s: %s", module, test, got.actions[test])
				}
			}
		}
		t.Logf("%d of %d tests pass", simulated, native)
		if 100*simulated < group.percent*native {
			t.Errorf("want %d %%", group.percent)
		}
	}
}

// docs/reference/bugs.md describes these tests.
func TestPublishedFlakyTestsAreFound(t *testing.T) {
	for _, flaky := range []struct{ module, test, cause string }{
		{"github.com/olahol/melody@v1.1.4", "TestClose", `preempted at melody.go:186`},
		{"github.com/sourcegraph/jsonrpc2@v0.1.0", "TestConn_DisconnectNotify_Close", `preempted at jsonrpc2.go:341`},
		{"github.com/mochi-mqtt/server/v2@v2.7.9", "TestServerProcessPublishACLCheckDeny", `preempted at clients.go:401`},
	} {
		m := download(t, flaky.module)
		r := m.test(t, m.ringtail, "sim test -sim.all -sim.date=2027-03-31 -sim.runs=100 -run ^"+flaky.test+"$")
		r.want(t, flaky.test, "fail", `(?s)\d+ of 100 seeds failed.*`+flaky.cause)
		if heading := entryOf(r.stderr, flaky.test).heading; !strings.HasPrefix(heading, crashes) && !strings.HasPrefix(heading, races) {
			t.Errorf("%s is listed under %q", flaky.test, heading)
		}
		t.Log(r.stderr)
	}
}

// The test sleeps too briefly, and the seed that shows it also splits some correct reads.
func TestPublishedSplitIsNoCauseOfAShortSleep(t *testing.T) {
	const test = "TestTCPServerWithConcurrentConnections"
	m := download(t, "github.com/simonvetter/modbus@v1.6.4")
	r := m.test(t, m.ringtail, "sim test -sim.all -sim.date=2027-03-31 -run ^"+test+"$")
	if e := entryOf(r.stderr, test); !strings.HasPrefix(e.heading, sleeps) || strings.Contains(e.text, "returns only") {
		t.Errorf("the summary is:\n%s", r.stderr)
	}
}

// Many tests of these modules take one read for one message, but the modules themselves don't.
func TestPublishedReadsOfTestsAreExcused(t *testing.T) {
	for _, c := range []struct{ module, packages string }{
		{"golang.org/x/net@v0.65.0", "./websocket"},
		{"github.com/vulcand/oxy/v2@v2.3.2", "./forward"},
		{"github.com/gorilla/websocket@v1.5.3", "."},
	} {
		m := download(t, c.module, c.packages)
		r := m.test(t, m.ringtail, "sim test -sim.all -sim.date=2027-03-31 "+c.packages)
		if strings.Contains(r.stderr, programsRead) {
			t.Errorf("%s is blamed:\n%s", c.module, r.stderr)
		}
	}
}

// docs/reference/bugs.md describes this bug.
func TestPublishedDeadlockIsFound(t *testing.T) {
	m := download(t, "github.com/moby/spdystream@v0.5.1")
	r := m.test(t, m.ringtail, "sim test -sim.all -sim.date=2027-03-31 -sim.runs=100 -run ^TestIdleWithData$")
	r.want(t, "TestIdleWithData", "pass", "(?s)needs a slow machine.*connection.go:561: a goroutine is stuck")
	if !strings.Contains(r.stderr, "Crashes and deadlocks:\n  TestIdleWithData") {
		t.Errorf("the summary is:\n%s", r.stderr)
	}
}

func TestPublishedTestHasOneIdentity(t *testing.T) {
	m := download(t, "github.com/olahol/melody@v1.1.4")
	binary := filepath.Join(m.dir, "melody.test")
	if out, err := exec.Command(m.ringtail, "sim", "test", "-C", m.dir, "-sim.all", "-c", "-o", binary).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	m.wantOneIdentity(t, binary, "-sim.seed=1", "-sim.date=2027-03-31")
}

// wantOneIdentity runs a seed with which TestClose fails in several processes at a time.
func (m publishedModule) wantOneIdentity(t *testing.T, binary string, flags ...string) {
	const processes = 20
	var outputs [processes][]byte
	var all sync.WaitGroup
	for i := range outputs {
		c := m.namespace.Command(binary, append([]string{"-sim.all", "-test.run=^TestClose$", "-sim.budget=1", "-sim.dir=" + t.TempDir()}, flags...)...)
		all.Go(func() { outputs[i], _ = c.CombinedOutput() })
	}
	all.Wait()
	identities := map[string]int{}
	for _, out := range outputs {
		identities[string(regexp.MustCompile(`its identity: \w+`).Find(out))]++
	}
	if len(identities) != 1 || identities[""] > 0 {
		t.Errorf("%v: the identities of the failure: %v", flags, identities)
	}
}
