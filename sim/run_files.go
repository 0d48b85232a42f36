package sim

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
	reportBegin  = "sim: this was seed"
)

func reportName(t *testing.T, seed uint64) string {
	if flags.replay != "" {
		return strings.TrimSuffix(filepath.Base(flags.replay), listSuffix)
	}
	return fmt.Sprintf("%s-seed-%d", strings.NewReplacer("/", "-", " ", "_").Replace(t.Name()), seed)
}

// saveDecisions writes the decisions of a failed run to a file, and returns lines about them for
// the report.
func saveDecisions(t *testing.T, w *World, name string) string {
	l, err := w.record.list(w)
	if err == nil && len(l.decisions) == 0 {
		return "nothing was done to its frames, beyond delays\n"
	}
	if err == nil && sameFile(name, flags.replay) {
		return "" // the file has them already
	}
	if err == nil {
		err = l.writeFile(name)
	}
	if err != nil {
		return fmt.Sprintf("its decisions could not be written: %v\n", err)
	}
	return fmt.Sprintf("its decisions, %d: %s; to find out which of them it takes:\n\t%s\n", len(l.decisions), name, command(t, "sim.shrink", name))
}

// sameFile reports whether two names are those of one file.
func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
