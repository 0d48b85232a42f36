package page

import (
	"cmp"
	"maps"
	"slices"
)

const (
	maxColumns = 6  // more do not fit on a phone
	openBefore = 24 // rows before the failure that are shown at first
	openAfter  = 4
	others     = "other hosts" // the name of the last column, if there are too many hosts
)

// A diagram is the layout of a run's events: a column for each host, and a row for each event. The rows
// far from the failure are folded.
type diagram struct {
	Columns              []Host
	Earlier, Near, Later []row
}

// A row is an event with its place. Columns count from 0.
type row struct {
	Event
	Left, Right int
	Leftward    bool // the arrow points to the left
	AtRight     bool // the text is at the right end, where the sender is
	Named       bool // no arrow between columns shows its hosts
}

// Quiet reports whether the row is hidden at first.
func (r row) Quiet() bool { return r.Minor && r.Fault == "" }

func newDiagram(events []Event, hosts []Host) diagram {
	rows := make([]row, len(events))
	focus := len(rows) - 1
	for i, e := range events {
		rows[i].Event = e
		if e.Kind == Failure {
			focus = i
		}
	}
	begin, end := focus, focus+1
	for n := 0; begin > 0 && n < openBefore; begin-- {
		if !rows[begin-1].Quiet() {
			n++
		}
	}
	begin = max(begin, 0)
	for n := 0; end < len(rows) && n < openAfter; end++ {
		if !rows[end].Quiet() {
			n++
		}
	}
	d := diagram{Earlier: rows[:begin], Near: rows[begin:end], Later: rows[end:]}
	for _, name := range columns(events, focus) {
		column := Host{Name: name}
		if i := indexOf(hosts, name); i >= 0 {
			column = hosts[i]
		}
		d.Columns = append(d.Columns, column)
	}
	for i := range rows {
		d.place(&rows[i])
	}
	return d
}

// columns returns the hosts of the events, sorted. If there are too many, it returns those whose
// events are nearest to the focus, and others.
func columns(events []Event, focus int) []string {
	distance := map[string]int{}
	for i, e := range events {
		d := max(i-focus, focus-i)
		if e.Minor {
			d += len(events)
		}
		for _, host := range []string{e.From, e.To} {
			if old, ok := distance[host]; host != "" && (!ok || d < old) {
				distance[host] = d
			}
		}
	}
	hosts := slices.Sorted(maps.Keys(distance))
	if len(hosts) <= maxColumns {
		return hosts
	}
	slices.SortStableFunc(hosts, func(a, b string) int { return distance[a] - distance[b] })
	return append(slices.Sorted(slices.Values(hosts[:maxColumns-1])), others)
}

func (d *diagram) place(r *row) {
	if r.From == "" {
		return
	}
	column := func(host string) int {
		i := indexOf(d.Columns, host)
		if i < 0 {
			r.Named = true
			return len(d.Columns) - 1
		}
		return i
	}
	from, to := column(r.From), column(cmp.Or(r.To, r.From))
	r.Left, r.Right, r.Leftward = min(from, to), max(from, to), to < from
	r.AtRight = to < from || to == from && 2*from >= len(d.Columns)
	r.Named = r.Named || to == from // a long text fills the row, so its place does not show its host
}

func indexOf(hosts []Host, name string) int {
	return slices.IndexFunc(hosts, func(h Host) bool { return h.Name == name })
}
