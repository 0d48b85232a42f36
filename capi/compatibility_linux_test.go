package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestProgramsOfEarlierReleases runs the C program of each release with today's library. The program calls every function
// and prints the layout of every type. Compiled with the headers of its release, it checks the binary interface. Compiled
// with today's headers, it checks that they declare the same names and layouts.
func TestProgramsOfEarlierReleases(t *testing.T) {
	testenv.Programs(t, "capi", "make", "cc")
	releases, err := filepath.Glob("../testdata/compatibility/*/c")
	if err != nil || len(releases) == 0 {
		t.Fatalf("no release has a C program: %v", err)
	}
	lib := t.TempDir()
	output(t, exec.Command("make", "OUT="+lib))
	for _, dir := range releases {
		want, err := os.ReadFile(filepath.Join(dir, "output.txt"))
		if err != nil {
			t.Fatal(err)
		}
		for name, headers := range map[string]string{"released headers": filepath.Join(dir, "include"), "current headers": "include"} {
			t.Run(filepath.Base(filepath.Dir(dir))+"/"+name, func(t *testing.T) {
				program := filepath.Join(t.TempDir(), "program")
				output(t, exec.Command("cc", "-Wall", "-Werror", "-I"+headers, "-o", program, filepath.Join(dir, "program.c"), "-L"+lib, "-ldemikernel"))
				got := output(t, with(exec.Command(program), "LD_LIBRARY_PATH="+lib, "RINGTAIL_HAL=loopback:lan", "RINGTAIL_ADDR=10.77.0.2/24"))
				if got != string(want) {
					t.Errorf("%s prints something else than with its own release. It must work unedited: change the library.\ngot:\n%s\nwant:\n%s", dir, got, want)
				}
			})
		}
	}
}
