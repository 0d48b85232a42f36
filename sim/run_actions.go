package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxActions is how many actions are kept for the report of a failed test.
const maxActions = 20

// actions are the last things that the program did to hosts and their network: crashes, partitions,
// changes of links. Each is a line of the report. Only the event loop uses them, and they are not in the
// capture.
type actions struct {
	last []string
	all  int
}

// recordAction adds an action at the present time. After the end of the test's function it does
// nothing.
func (w *World) recordAction(format string, args ...any) {
	if w.ended {
		return
	}
	a := &w.actions
	if len(a.last) == maxActions {
		a.last = slices.Delete(a.last, 0, 1)
	}
	now := time.Duration(w.now)
	a.last = append(a.last, fmt.Sprintf("%d.%03ds ", now/time.Second, now%time.Second/time.Millisecond)+fmt.Sprintf(format, args...))
	a.all++
}

// postAction is recordAction for goroutines that must not wait.
func (w *World) postAction(text string) {
	if w.isStepped() {
		w.recordAction("%s", text)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.over {
		w.postLocked(&task{key: key{host: worldTasks, label: text}, run: func() { w.recordAction("%s", text) }})
	}
}

// report lists the actions for the report of a failed test.
func (a *actions) report() string {
	if a.all == 0 {
		return ""
	}
	head := "its actions:"
	if n := len(a.last); n < a.all {
		head = fmt.Sprintf("its last %d actions, of %d:", n, a.all)
	}
	return head + "\n\t" + strings.Join(a.last, "\n\t") + "\n"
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
