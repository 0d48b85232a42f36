package report

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"github.com/ringtail-net/ringtail/bench/internal/stat"
	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// A Cell is one measurement of a peer at a workload.
type Cell struct {
	Figures    map[workload.Figure]float64 // nil if it has failed
	Others     float64                     // part of the machine's CPU time that other processes used
	ClientBusy float64                     // part of its CPU that the client used
}

// A CellKey names a cell of a round.
type CellKey struct{ Peer, Workload string }

// A Round has a cell for each side of each row.
type Round map[CellKey]Cell

// A Result is the outcome of a run, and the content of its file.
type Result struct {
	Cores  int     `json:"cores,omitempty"` // of the host, in a result of the program cores
	Ratios []Ratio `json:"ratios"`
}

// A Ratio has the figures of a row. They are 0 if its cells have failed.
type Ratio struct {
	Key
	stat.Spread

	// MedianRound has the figures of Peer and of Against in the round whose ratio is the median, in
	// the figure's unit.
	MedianRound [2]float64 `json:"median_round,omitzero"`

	// ClientLimits is set if the client of Peer used its whole CPU.
	ClientLimits bool `json:"client_limits,omitempty"`

	// Disturbed is set if too few rounds were quiet, so that the others count too.
	Disturbed bool `json:"disturbed,omitempty"`

	// Machine has the CPUs that measured the row, and the versions of Linux and Go.
	Machine string `json:"machine"`
}

const (
	mostOthers   = 0.02 // Cell.Others of a quiet cell
	leastQuiet   = 3    // rounds for quartiles
	clientLimits = 0.95 // Cell.ClientBusy from which a faster server would not raise a rate
)

// Ratio returns the ratio of the row over the rounds in which its own two cells were quiet. The
// value of a figure never excludes a round: bulk transfer varies by itself, and quartiles are
// there to show that.
//
// The median is always the ratio of one round, so that a reader can check it against the figures
// of that round. With an even number of rounds it is the lower of the two middle ratios.
func (k Key) Ratio(rounds []Round) Ratio {
	var all, quiet [][2]Cell
	for _, round := range rounds {
		a, b := round[CellKey{k.Peer, k.Workload}], round[CellKey{k.Against, k.Workload}]
		if a.Figures[k.Figure] <= 0 || b.Figures[k.Figure] <= 0 {
			continue
		}
		all = append(all, [2]Cell{a, b})
		if max(a.Others, b.Others) <= mostOthers {
			quiet = append(quiet, [2]Cell{a, b})
		}
	}
	r, counted := Ratio{Key: k, Machine: machine()}, quiet
	if len(quiet) < min(leastQuiet, len(all)) {
		r.Disturbed, counted = true, all
	}
	if len(counted) == 0 {
		return r
	}
	slices.SortFunc(counted, func(a, b [2]Cell) int { return cmp.Compare(k.ratioOf(a), k.ratioOf(b)) })
	var ratios, busy []float64
	for _, pair := range counted {
		ratios = append(ratios, k.ratioOf(pair))
		busy = append(busy, pair[0].ClientBusy)
	}
	middle := counted[(len(counted)-1)/2]
	r.MedianRound = [2]float64{middle[0].Figures[k.Figure], middle[1].Figures[k.Figure]}
	r.Spread = stat.Quartiles(ratios)
	r.Median = k.ratioOf(middle)
	r.Q1 = min(r.Q1, r.Median) // with two rounds, Q1 is interpolated above the lower ratio
	r.ClientLimits = k.Figure == workload.Rate && stat.Quartiles(busy).Median >= clientLimits
	for _, f := range []*float64{&r.Q1, &r.Median, &r.Q3, &r.MedianRound[0], &r.MedianRound[1]} {
		fmt.Sscan(fmt.Sprintf("%.4g", *f), f) // further digits are noise
	}
	return r
}

// ratioOf returns the ratio of the cells of Peer and of Against. Above 1 Peer is better.
func (k Key) ratioOf(pair [2]Cell) float64 {
	ours, theirs := pair[0].Figures[k.Figure], pair[1].Figures[k.Figure]
	if k.Figure == workload.Rate {
		return ours / theirs
	}
	return theirs / ours
}

// Merge returns the table's rows in their order. It takes a row from old only if r lacks that row.
func (r *Result) Merge(old *Result) *Result {
	merged, all := new(Result), slices.Concat(r.Ratios, old.Ratios)
	for _, row := range Rows {
		if i := slices.IndexFunc(all, func(r Ratio) bool { return r.Key == row.Key }); i >= 0 {
			merged.Ratios = append(merged.Ratios, all[i])
		}
	}
	return merged
}

// Save writes the result as JSON, with a line for each row.
func (r *Result) Save(file string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	data = bytes.ReplaceAll(data, []byte(`{"peer"`), []byte("\n"+`{"peer"`))
	return os.WriteFile(file, append(data, '\n'), 0o644)
}

// Load reads a file of Save.
func Load(file string) (*Result, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r := new(Result)
	if json.Unmarshal(data, r) != nil || len(r.Ratios) == 0 {
		return nil, fmt.Errorf("%s is no result of the benchmark: --out writes one", file)
	}
	return r, nil
}
