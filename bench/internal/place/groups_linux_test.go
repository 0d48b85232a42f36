package place

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestUsageIsOfTheGroup checks that the CPU time of a process counts for its group, and not
// for others.
func TestUsageIsOfTheGroup(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available()) // both need root
	g, err := NewGroups(fmt.Sprintf("rt%d-place", os.Getpid()))
	if err != nil {
		t.Fatal(err)
	}
	before, err := g.Usage()
	if err != nil {
		t.Fatal(err)
	}
	busy := exec.Command("sh", "-c", "read go; while :; do :; done")
	in, err := busy.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := busy.Start(); err != nil {
		t.Fatal(err)
	}
	if err := g.Put(Server, busy.Process.Pid); err != nil {
		t.Error(err)
	}
	fmt.Fprintln(in, "go")
	var used Usage
	for used.Server < 50*time.Millisecond && !t.Failed() { // as long as it takes on this machine
		now, err := g.Usage()
		if err != nil {
			t.Error(err)
		}
		used = now.Sub(before)
	}
	busy.Process.Kill()
	busy.Wait()
	if used.Client != 0 {
		t.Errorf("the client, which is not there, used %v", used.Client)
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
	if left, _ := filepath.Glob(g.dir + "*"); len(left) > 0 {
		t.Errorf("left behind: %q", left)
	}
}

// The group of the spinners gets the lowest weight, by each file that a kernel may have.
func TestSetLowest(t *testing.T) {
	for _, c := range []struct{ file, want string }{{"cpu.idle", "1"}, {"cpu.shares", "2"}, {"cpu.weight", "1"}} {
		dir := t.TempDir()
		if err := setLowest(dir); err != nil {
			t.Errorf("a group that only counts: %v", err)
		}
		file := filepath.Join(dir, c.file)
		if err := os.WriteFile(file, []byte("0"), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := setLowest(dir); err != nil {
			t.Error(err)
		}
		if got, _ := os.ReadFile(file); string(got) != c.want {
			t.Errorf("%s is %q, want %q", c.file, got, c.want)
		}
	}
	g := filepath.Join("/sys/fs/cgroup/cpu", fmt.Sprintf("rt%d-last", os.Getpid()))
	if os.Mkdir(g, 0o755) == nil { // a kernel to test with
		defer os.Remove(g)
		if err := setLowest(g); err != nil {
			t.Error(err)
		}
	}
}

func TestCommand(t *testing.T) {
	want := []string{"nsenter", "--net=/run/netns/x", "--", "taskset", "-c", "0", "server", "-v"}
	if got := Command("0", "/run/netns/x", "server", "-v"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
