package servers

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
)

var (
	runs      = flag.Int("runs", 4, "how many seeds must pass for each server")
	processes = flag.Int("processes", 4, "how many processes must report the same identity for one seed")
	build     = flag.String("build", "", "a further flag for the build of the servers' tests, such as -race")
)

var identity = regexp.MustCompile(`identity \w{64}`)

func TestServers(t *testing.T) {
	dir := t.TempDir()
	ringtail := filepath.Join(dir, "ringtail")
	for _, args := range [][]string{
		{"go", "build", "-C", "../..", "-o", ringtail, "./cmd/ringtail"},
		append([]string{ringtail, "sim", "test", "-c", "-vet=off", "-o", dir, "./etcd", "./memberlist", "./nats"}, strings.Fields(*build)...),
	} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	simulate := func(server string, args ...string) (output string, err error) {
		out, err := exec.CommandContext(t.Context(), filepath.Join(dir, server+".test"), append(args, "-test.v", "-sim.dir="+dir)...).CombinedOutput()
		return string(out), err
	}

	for _, server := range []string{"etcd", "memberlist", "nats"} {
		t.Run(server, func(t *testing.T) {
			out, err := simulate(server, fmt.Sprint("-sim.runs=", *runs))
			identities := identity.FindAllString(out, -1)
			if err != nil || len(identities) != *runs {
				t.Fatalf("%d of %d seeds have ended: %v\n%s", len(identities), *runs, err, out)
			}
			// The last seed of the search must repeat alone, while the processes compete for the CPUs.
			var all sync.WaitGroup
			running := make(chan struct{}, 2*runtime.NumCPU())
			for range *processes {
				running <- struct{}{}
				all.Go(func() {
					defer func() { <-running }()
					out, err := simulate(server, fmt.Sprint("-sim.seed=", *runs))
					if want := identities[*runs-1]; err != nil || !strings.Contains(out, want) {
						t.Errorf("seed %d had the %s in the search, and alone its output is\n%s", *runs, want, out)
					}
				})
			}
			all.Wait()
		})
	}
	t.Run("etcd without fsync", func(t *testing.T) {
		if out, err := simulate("etcd", "-nofsync", "-sim.runs=10"); err == nil || !strings.Contains(out, "has not recovered") {
			t.Errorf("the test must fail because a node has lost its data: %v\n%s", err, out)
		}
	})
}
