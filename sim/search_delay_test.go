package sim

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

func init() {
	misuse["misses its lease"] = func(t *testing.T) { Test(t, missLease) }
}

// missLease fails if the last of two requests is answered just after a lease has ended, and a notice never
// arrives. The notice must be lost. All other losses only make the answer late.
func missLease(w *World) {
	server, client := w.Host("server"), w.Host("client")
	echo(w, server)
	lose := map[string]int{"first": 1, "second": 2, "notice": 1}
	client.Cable(0).Add(func(p []byte, dir wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
		for text, n := range lose {
			if dir == wrap.Tx && n > 0 && strings.Contains(string(p), text) {
				lose[text]--
				return wrap.Drop
			}
		}
		return wrap.Pass
	})
	begin, c := time.Now(), must1(client.Net().Dial("udp", "server:7"))
	answered := func(text string) bool {
		must1(c.Write([]byte(text)))
		c.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		for p := make([]byte, 10); ; {
			if n, err := c.Read(p); err != nil || string(p[:n]) == text {
				return err == nil
			}
		}
	}
	for !answered("first") {
	}
	for !answered("second") {
	}
	if took := time.Since(begin); !answered("notice") && 300*time.Millisecond < took && took < 320*time.Millisecond {
		w.T.Errorf("no notice, and an answer after %v", took)
	}
}

// Three losses that only cost time become one late frame. The loss that matters stays.
func TestShrinkDelays(t *testing.T) {
	testenv.FullOnly(t, "a search with many runs")
	t.Parallel()
	dir := t.TempDir()
	found, least := dir+"/found"+listSuffix, dir+"/found"+shrunkSuffix
	if out, err := child(t, "misses its lease", "-sim.dir="+dir, "-sim.record="+found); err == nil || len(must1(decision.ReadFile(found)).Decisions) != 4 {
		t.Fatalf("want a failure with four losses:\n%s", out)
	}
	out, _ := child(t, "misses its lease", "-sim.shrink="+found)
	ds := must1(decision.ReadFile(least)).Decisions
	if len(ds) != 2 || !regexp.MustCompile(` \d+ jitter [1-9]`).MatchString(ds[0].String()) || !strings.Contains(ds[1].String(), " lost rule ") || !strings.Contains(ds[1].String(), "notice") || !strings.Contains(out, "has replaced them: 3 by rule") {
		t.Errorf("want a late frame and the lost notice:\n%s", out)
	}
	if out, err := child(t, "misses its lease", "-sim.dir="+dir, "-sim.replay="+least); err == nil || !strings.Contains(out, "no notice") || strings.Contains(out, "no longer match") {
		t.Errorf("repeated: %v\n%s", err, out)
	}
}
