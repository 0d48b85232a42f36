package testenv

import (
	"bytes"
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("ringtail.update", false, "rewrite the generated documents")

// Document fails the test if a generated file has another text. With -ringtail.update it writes the
// file instead.
func Document(t testing.TB, file string, text []byte) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(bytes.ReplaceAll(got, []byte("\r\n"), []byte("\n")), text) {
		t.Errorf("%s is outdated: run this package's tests with -run %s -ringtail.update", file, t.Name())
	}
}
