package runner

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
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
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, os.Args[0], "-test.run="+t.Name())
	c.Env = append(os.Environ(), "RINGTAIL_TEST_SEARCH=1", lifelineVariable+"=3")
	c.ExtraFiles = []*os.File{r}
	if out, err := c.CombinedOutput(); ctx.Err() != nil || !strings.Contains(string(out), "ringtail was stopped") {
		t.Errorf("%v\n%s", err, out)
	}
}
