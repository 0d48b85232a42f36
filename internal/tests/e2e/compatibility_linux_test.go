package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

// TestScriptsOfEarlierReleases runs the shell scripts that were written for the commands of earlier
// releases, as an ordinary user, and compares what they print.
func TestScriptsOfEarlierReleases(t *testing.T) {
	scripts, err := filepath.Glob("../../../testdata/compatibility/*/commands.sh")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("no release has a script: %v", err)
	}
	for _, file := range scripts {
		release := filepath.Dir(file)
		t.Run(filepath.Base(release), func(t *testing.T) {
			script, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			want, err := os.ReadFile(filepath.Join(release, "commands.txt"))
			if err != nil {
				t.Fatal(err)
			}
			cmd := newWorkstation(t, "curl", "/usr/bin/python3").command(string(script))
			cmd.Stderr = t.Output()
			got, err := cmd.Output()
			if err != nil || string(got) != string(want) {
				t.Errorf("%s must work unedited, as with its own release: %v\ngot:\n%s\nwant:\n%s", file, err, got, want)
			}
		})
	}
}
