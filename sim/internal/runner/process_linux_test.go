package runner

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestProcessEndsWithItsLifeline(t *testing.T) {
	if inSearch {
		return
	}
	for isSearching := take("RINGTAIL_TEST_SEARCH") != ""; isSearching; {
		runChild(t.Context(), t, 1, searchVariable, time.Minute)
	}
	r, w, err := os.Pipe()
	must(err)
	defer r.Close()
	must(w.Close())
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	c := exec.CommandContext(ctx, os.Args[0], "-test.run="+t.Name())
	c.Env = append(os.Environ(), "RINGTAIL_TEST_SEARCH=1", lifelineVariable+"=3")
	c.ExtraFiles = []*os.File{r}
	if out, err := c.CombinedOutput(); ctx.Err() != nil || !strings.Contains(string(out), "ringtail was stopped") {
		t.Errorf("%v\n%s", err, out)
	}
}

// The first child stops its search, and then fails as if it had reached its time limit.
func TestChildIsRepeatedAfterAStop(t *testing.T) {
	const variable = "RINGTAIL_TEST_MARK"
	set(t, &minStop, 100*time.Millisecond)
	switch mark := os.Getenv(variable); {
	case mark == "":
		search := exec.Command(os.Args[0], "-test.run="+t.Name())
		search.Env = append(os.Environ(), variable+"="+filepath.Join(t.TempDir(), "stopped"))
		if out, err := search.CombinedOutput(); err != nil || !strings.Contains(string(out), "seed 1 is repeated") {
			t.Errorf("%v\n%s", err, out)
		}
	case !inSearch:
		if c := runChild(t.Context(), t, 1, searchVariable, time.Minute); c.err != nil {
			t.Errorf("%v\n%s", c.err, c.output)
		}
	case os.Mkdir(mark, 0o777) == nil:
		search, err := strconv.Atoi(searchID)
		must(err)
		must(syscall.Kill(search, syscall.SIGSTOP))
		time.Sleep(5 * minStop)
		must(syscall.Kill(search, syscall.SIGCONT))
		t.Error("the time is over")
	}
}
