package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

func TestShardFlag(t *testing.T) {
	for _, c := range []struct {
		args, want string
		fails      bool
	}{
		{"-sim.runs=6 -sim.shard=0/2", "sim: seed 3\n--- PASS", false},
		{"-sim.runs=6 -sim.shard=1/2", "this was seed 4;", true},
		{"-sim.for=1ms -sim.seed=1 -sim.shard=2/8", "seeds from 20000000001 on", false},
		{"-sim.shard=1/2", "give -sim.for, or -sim.runs", true},
	} {
		out, err := child(t, "fails", strings.Fields(c.args)...)
		if !strings.Contains(out, c.want) || (err != nil) != c.fails {
			t.Errorf("%s: %v, want %q:\n%s", c.args, err, c.want, out)
		}
	}
}

func init() {
	// The time that is left after the first seed is too short for two more, however fast the machine is.
	misuse["has slow seeds"] = func(t *testing.T) {
		runner.EachSeed(t, func(*runner.Run) {
			limit, _ := t.Deadline()
			time.Sleep(time.Until(limit) / 3)
		})
	}
}

// A search that reaches the time limit of go test prints how far it got.
func TestTimeLimitOfSeeds(t *testing.T) {
	t.Parallel()
	testenv.FullOnly(t, "a search until its time limit")
	out, err := child(t, "has slow seeds", "-test.timeout=9s", "-sim.seed=5", "-sim.runs=10")
	if err == nil {
		t.Error("it passes")
	}
	hasInOrder(t, out, "1 of 10 seeds have passed, 5;", "-sim.seed=6 -sim.runs=9\n")
}
