package script

import (
	"strings"
	"testing"
)

const scripts = "../testdata/scripts"

// TestScripts runs every script of the repository.
func TestScripts(t *testing.T) {
	eachScript(t, func(name string, src []byte) {
		t.Run(strings.TrimSuffix(name, ".pkt"), func(t *testing.T) {
			t.Parallel()
			s, err := Parse(name, src)
			if err != nil {
				t.Fatal(detail(err))
			}
			if _, err := s.Run(Options{}); err != nil {
				t.Fatal(detail(err))
			}
		})
	})
}
