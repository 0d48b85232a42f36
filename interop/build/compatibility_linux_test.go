package build

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestProgramsOfEarlierReleases compiles the programs that were written for "ringtail build" of
// earlier releases, runs them with their variables, and compares what they print.
func TestProgramsOfEarlierReleases(t *testing.T) {
	sources, err := filepath.Glob("../../testdata/compatibility/*/unchanged")
	if err != nil || len(sources) == 0 {
		t.Fatalf("no release has a program for ringtail build: %v", err)
	}
	for _, source := range sources {
		t.Run(filepath.Base(filepath.Dir(source)), func(t *testing.T) {
			dir := t.TempDir()
			check(t, os.CopyFS(dir, os.DirFS(source)))
			writeFile(t, filepath.Join(dir, "go.mod"), "module unchanged\n\ngo 1.26\n")
			program := filepath.Join(dir, "program")
			output(t, command(t, "build", "-C", dir, "-o", program, "."))

			variables, err := os.ReadFile(filepath.Join(dir, "environment.txt"))
			check(t, err)
			want, err := os.ReadFile(filepath.Join(dir, "output.txt"))
			check(t, err)
			c := commandWithVariables(t, program, strings.Fields(string(variables)))
			c.Dir = dir
			c.Stderr = t.Output()
			got, err := c.Output()
			if err != nil || string(got) != string(want) {
				t.Errorf("%s must work unedited, as with its own release: %v\ngot:\n%s\nwant:\n%s", source, err, got, want)
			}
		})
	}
}

// commandWithVariables returns a recorded program with its variables. A program that shares the
// kernel's addresses runs on a machine, and the variable PEER names the namespace of its clients.
func commandWithVariables(t *testing.T, program string, variables []string) *exec.Cmd {
	if !slices.Contains(variables, "RINGTAIL_ADDR=kernel") {
		c := exec.CommandContext(t.Context(), program)
		c.Env = variables
		return c
	}
	m := newMachine(t, kernelAddrs)
	c := m.command(program)
	c.Env = append(variables, "PATH="+os.Getenv("PATH"), "PEER="+m.client.Path())
	return c
}
