package runner

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// initVariable tells the init function of a child what to do.
const initVariable = "RINGTAIL_TEST_INIT"

func init() {
	switch take(initVariable) {
	case "wait":
		time.Sleep(time.Hour)
	case "start a program":
		program := exec.Command(os.Args[0])
		program.Env = append(os.Environ(), initVariable+"=print")
		program.Stdout = os.Stdout
		must(program.Start())
	case "print": // until the parent has closed the pipe
		for {
			if _, err := os.Stdout.WriteString("\n"); err != nil {
				os.Exit(0)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// set changes a variable until the end of the test.
func set[T any](t *testing.T, variable *T, value T) {
	old := *variable
	*variable = value
	t.Cleanup(func() { *variable = old })
}

func TestChildThatWaitsInInitIsKilled(t *testing.T) {
	t.Setenv(initVariable, "wait")
	set(t, &startAllowance, 0)
	c := runChild(t.Context(), t, 1, searchVariable, 100*time.Millisecond)
	if c.err == nil || !strings.Contains(c.output, "an init function") {
		t.Errorf("%v\n%s", c.err, c.output)
	}
}

func TestProgramOfAChildMayOutliveIt(t *testing.T) {
	if inSearch {
		return
	}
	t.Setenv(initVariable, "start a program")
	set(t, &outputWait, 100*time.Millisecond)
	if c := runChild(t.Context(), t, 1, searchVariable, time.Minute); c.err != nil {
		t.Errorf("%v\n%s", c.err, c.output)
	}
}
