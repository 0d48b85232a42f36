package runner

import (
	"os"
	"path/filepath"
	"testing"
)

// childCoverage returns the flags with which a child records its coverage, and a function that adds the records to those
// of this process when the child has ended. The child has a directory of its own, because it reads all records in its directory.
func childCoverage() (args []string, collect func(), err error) {
	own := testFlag("test.gocoverdir")
	if testing.CoverMode() == "" || own == "" {
		return nil, func() {}, nil
	}
	dir, err := os.MkdirTemp(own, "child")
	if err != nil {
		return nil, nil, err
	}
	return []string{"-test.gocoverdir=" + dir}, func() {
		defer os.RemoveAll(dir)
		records, _ := os.ReadDir(dir)
		for _, r := range records {
			if isCounters, _ := filepath.Match("covcounters.*", r.Name()); isCounters {
				must(os.Rename(filepath.Join(dir, r.Name()), filepath.Join(own, r.Name())))
			}
		}
	}, nil
}
