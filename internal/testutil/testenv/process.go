package testenv

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// RunInChild runs a top-level test in a child process, at the same time as all other tests of the
// package, and reports whether it has done so. If so, the test must return:
//
//	if testenv.RunInChild(t) {
//		return
//	}
//
// It is for a test that mostly waits, but for which t.Parallel is not enough. Either the test needs a
// process to itself, for example to count descriptors, or it takes so long that it should not wait
// for the serial tests to end.
//
// RunInChild returns false if -run is given, so a selected test runs in the process of the debugger
// or profiler. It also returns false with -short, -cover and -race.
func RunInChild(t *testing.T) bool {
	t.Helper()
	if selected() || testing.Short() || testing.CoverMode() != "" || Race { // the child always has -run
		return false
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// A pipe would need a goroutine, whose end the serial tests could count.
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	child := exec.Command(program, childArgs(t.Name())...)
	child.Stdout, child.Stderr = file, file
	// The child starts while no other test runs, because until its exec it holds copies of our
	// descriptors. A device that another test had just closed would still be busy.
	err = child.Start()
	file.Close()
	if err != nil {
		t.Fatal(err)
	}

	t.Parallel()
	exit := child.Wait()
	output, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	ended := func(result string) bool {
		return bytes.Contains(output, []byte("\n--- "+result+": "+t.Name()+" ("))
	}
	switch {
	case exit == nil && ended("PASS"):
		t.Logf("in a child process:\n%s", output)
	case exit == nil && ended("SKIP"):
		t.Skipf("in a child process:\n%s", output)
	default:
		t.Errorf("the test has not passed in a child process (%v):\n%s", child.ProcessState, output)
	}
	return true
}

// SourceDir returns the directory of a package that the module requires. It asks the go command,
// because package go/build finds nothing in a test that was built with -trimpath.
func SourceDir(t testing.TB, importPath string) string {
	t.Helper()
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", importPath).Output()
	if err != nil {
		t.Fatalf("the go command has not found the source of %s: %v", importPath, err)
	}
	return strings.TrimSpace(string(dir))
}

// childArgs returns the arguments with which the test binary runs one test. They include the flags
// of this process whose values can be read back, and only some of those of package testing.
func childArgs(test string) []string {
	args := []string{"-test.run=^" + test + "$", "-test.v"}
	flag.Visit(func(f *flag.Flag) {
		name, ofTesting := strings.CutPrefix(f.Name, "test.")
		_, readable := f.Value.(flag.Getter)
		if readable && (!ofTesting || name == "timeout" || name == "parallel" || name == "skip") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	return args
}
