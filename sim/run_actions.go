package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/page"
	"github.com/ringtail-net/ringtail/sim/internal/recent"
)

// maxActions is how many actions the report of a failed test lists. keptActions is how many are kept
// for the page of -sim.report.
const (
	maxActions  = 20
	keptActions = 1 << 12
)

// actions are the last things that the program did to hosts and their network: crashes, partitions,
// changes of links. Each is a line of the report. Only the event loop uses them, and they are not in the
// capture.
type actions struct{ recent.List[page.Line] }

// recordAction adds an action at the present time. After the end of the test's function it does
// nothing.
func (w *World) recordAction(format string, args ...any) {
	if !w.test.ended {
		w.actions.Add(page.Line{At: time.Duration(w.loop.now), Text: fmt.Sprintf(format, args...)}, keptActions)
	}
}

// postAction is recordAction for goroutines that must not wait.
func (w *World) postAction(text string) {
	w.loop.postAs(text, func() { w.recordAction("%s", text) })
}

// report lists the actions for the report of a failed test.
func (a *actions) report() string {
	if a.All == 0 {
		return ""
	}
	head := "its actions:"
	if a.All > maxActions {
		head = fmt.Sprintf("its last %d actions, of %d:", maxActions, a.All)
	}
	return head + "\n\t" + strings.Join(a.lines(), "\n\t") + "\n"
}

func (a *actions) lines() (lines []string) {
	for _, l := range a.Last(maxActions) {
		lines = append(lines, timedText(l))
	}
	return lines
}

// timedText returns a line of a report, which begins with the time in seconds.
func timedText(l page.Line) string { return timeText(l.At) + " " + l.Text }

// timeText returns a time since the beginning of the world, as reports show it.
func timeText(at time.Duration) string {
	return fmt.Sprintf("%d.%03ds", at/time.Second, at%time.Second/time.Millisecond)
}

// maxNames is how many hosts a line lists by name.
const maxNames = 12

// names returns the names of hosts, in the order in which the hosts were made.
func names(hosts []*Host) string {
	hosts = slices.SortedFunc(slices.Values(hosts), func(a, b *Host) int { return cmp.Compare(a.number, b.number) })
	var all []string
	for _, h := range hosts[:min(len(hosts), maxNames)] {
		all = append(all, h.name)
	}
	if more := len(hosts) - maxNames; more > 0 {
		all = append(all, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(all, " ")
}

func (l Link) text() string {
	l = l.withDefaults()
	if l.MTU == DefaultMTU {
		return l.Faults.String()
	}
	return fmt.Sprintf("%v,mtu=%d", l.Faults, l.MTU)
}
