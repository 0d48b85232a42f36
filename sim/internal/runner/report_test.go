package runner

import (
	"strings"
	"testing"
)

// A shell reads the printed command as it is meant, whatever the names of the test and the file.
func TestCommand(t *testing.T) {
	t.Run("it's", func(t *testing.T) {
		got := command(t, "sim.shrink", "/tmp/my dir/x")
		if !strings.HasPrefix(got, "go test ") || !strings.Contains(got, ` -run '^TestCommand$/^it'\''s$' `) || !strings.HasSuffix(got, ` '-sim.shrink=/tmp/my dir/x'`) {
			t.Error(got)
		}
	})
}

func TestCommandForAllTests(t *testing.T) {
	if got := rangeCommand("", 3, 5); strings.Contains(got, "-run ") {
		t.Error(got)
	}
}
