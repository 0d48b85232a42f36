package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The files of a failed run are named after the test and the seed, or after the list that was
// repeated.
const (
	listSuffix   = ".decisions"
	shrunkSuffix = ".shrunk" + listSuffix
)

// ReportBegin begins the report of a failed run, before [Run.RepeatText]. A parent process searches for it.
const ReportBegin = "sim: this was seed"

func reportName(t *testing.T, seed uint64) string {
	if flags.replay != "" {
		return strings.TrimSuffix(filepath.Base(flags.replay), listSuffix)
	}
	return fmt.Sprintf("%s-seed-%d", strings.NewReplacer("/", "-", " ", "_").Replace(t.Name()), seed)
}

// Save writes the capture and the decisions of a failed run to -sim.dir, and returns lines about them for
// the report.
func (r *Run) Save(t *testing.T, capture []byte) string {
	name := filepath.Join(flags.dir, reportName(t, r.seed))
	_ = os.MkdirAll(flags.dir, 0o777) // if it fails, WriteFile reports an error
	text := fmt.Sprintf("its capture: %s.pcapng\n", name)
	if err := os.WriteFile(name+".pcapng", capture, 0o666); err != nil {
		text = fmt.Sprintf("its capture could not be written: %v\n", err)
	}
	if r.alone == passesAlone { // the decisions would repeat nothing
		return text
	}
	return text + r.saveDecisions(t, name+listSuffix)
}

func (r *Run) saveDecisions(t *testing.T, name string) string {
	l, err := r.decisions.List(t.Name())
	if err == nil && len(l.Decisions) == 0 {
		return "nothing was done to its frames, beyond delays\n"
	}
	if err == nil && sameFile(name, flags.replay) {
		return "" // the file has them already
	}
	if err == nil {
		err = l.WriteFile(name, Versions())
	}
	if err != nil {
		return fmt.Sprintf("its decisions could not be written: %v\n", err)
	}
	return fmt.Sprintf("its decisions, %d: %s; to find out which of them it takes:\n\t%s\n", len(l.Decisions), name, command(t, "sim.shrink", name))
}

// sameFile reports whether two names are those of one file.
func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
