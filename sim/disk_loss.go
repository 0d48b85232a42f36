package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/decision"
	"github.com/ringtail-net/ringtail/sim/internal/page"
	"github.com/ringtail-net/ringtail/sim/internal/volume"
)

// The report of a failed test describes the last maxPowerLosses crashes that have lost something,
// and the first maxLosses losses of each.
const (
	maxPowerLosses = 5
	maxLosses      = 4
)

// loseUnsynced changes the files as a power failure could. id distinguishes the crash from the
// host's other crashes. Each loss is a decision, which a replay can leave out. s.mu is held.
func (s *storage) loseUnsynced(id string, cause crashCause) {
	w, host := s.host.w, s.host.name
	now := w.loop.clock()
	powerLoss := "power loss on " + host + cause.at

	// A crash by Chaos is a decision too, with its own sentence.
	prefix := powerLoss + "; "
	if cause.id != "" {
		prefix = "on " + host + ", "
	}
	var lost []string
	lose := func(loss volume.Loss) bool {
		if s.testEnded {
			return true
		}
		fault := decision.Fault{ID: host + "/" + id + "/" + w.stableName(loss.ID), Text: prefix + loss.Text}
		if _, ok := w.decisions.Allows(fault.ID); !ok {
			return false
		}
		w.decisions.RecordFault(fault, now)
		lost = append(lost, loss.Text)
		return true
	}
	randomFor := func(name string) *rand.Rand {
		return w.Rand(fmt.Sprintf("disk of %s after %s: %s", host, id, w.stableName(name)))
	}
	s.files.Crash(s.host.Now(), randomFor, lose)

	if len(lost) == 0 {
		return
	}
	if more := len(lost) - maxLosses; more > 0 {
		lost = append(lost[:maxLosses], fmt.Sprintf("and %d more", more))
	}
	text := powerLoss + "; " + strings.Join(lost, "; ")
	s.losses.Add(page.Line{At: time.Duration(now), Text: text}, maxPowerLosses)
}

// endTest is called before the crash that ends the test. That crash cannot have caused a failure,
// so its losses are not recorded. If the world is verified, endTest first takes the checksums.
func (s *storage) endTest(verified bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.testEnded = true
	if verified {
		s.checksums = s.files.Checksums()
	}
}

// reportLosses lists what the last crashes have lost, for the report of a failed test.
func reportLosses(hosts []*Host) string {
	var lines []page.Line
	for _, h := range hosts {
		h.storage.mu.Lock()
		lines = append(lines, h.storage.losses.Last(maxPowerLosses)...)
		h.storage.mu.Unlock()
	}
	if len(lines) == 0 {
		return ""
	}
	slices.SortStableFunc(lines, func(a, b page.Line) int { return cmp.Compare(a.At, b.At) })
	var b strings.Builder
	b.WriteString("what its last crashes have lost:\n")
	for _, line := range lines[max(0, len(lines)-maxPowerLosses):] {
		fmt.Fprintf(&b, "\t%s\n", timedText(line))
	}
	return b.String()
}
