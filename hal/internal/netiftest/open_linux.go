package netiftest

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Open opens a device in a namespace and closes it with the test.
func Open(t testing.TB, ns *netlab.Namespace, spec string) hal.Device {
	t.Helper()
	dev, err := hal.Open(SpecIn(ns, spec))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dev.Close() })
	return dev
}

// SpecIn returns a spec with the key netns added.
func SpecIn(ns *netlab.Namespace, spec string) string {
	sep := "?"
	if strings.Contains(spec, "?") {
		sep = "&"
	}
	return spec + sep + "netns=" + ns.Path()
}

// Deadline returns when a test stops waiting for an event that must happen.
func Deadline() time.Time { return time.Now().Add(testenv.Patience) }

// Descriptors returns how many descriptors this process has open.
func Descriptors(t testing.TB) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}

// ThreadsReturn fails the test unless all threads of this process get back to its first network
// namespace. Threads that stay in another one end with their goroutines, which may take a moment.
func ThreadsReturn(t testing.TB) {
	t.Helper()
	home, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	for end := Deadline(); ; time.Sleep(time.Millisecond) {
		away := 0
		tasks, _ := os.ReadDir("/proc/self/task")
		for _, task := range tasks {
			if at, err := os.Readlink("/proc/self/task/" + task.Name() + "/ns/net"); err == nil && at != home {
				away++
			}
		}
		if away == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%d threads are in another namespace", away)
		}
	}
}

// Restart runs the test binary again with an environment variable, and returns its output. start
// sets up the command and starts it. The binary is passed as a descriptor, because another user may
// not be able to open its path.
func Restart(t testing.TB, env string, start func(*exec.Cmd) error) (string, error) {
	t.Helper()
	var out strings.Builder
	self, err := os.Open("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	defer self.Close()
	cmd := exec.CommandContext(t.Context(), "/proc/self/fd/3")
	cmd.ExtraFiles = []*os.File{self}
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), env)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := start(cmd); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	return out.String(), err
}
