package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// Every machine has the loopback interface, and no driver of the kernel's devices can use
// it, so there is a problem to report.
func TestInspect(t *testing.T) {
	got := runLine("drivers afxdp:lo")
	if got.code != 0 || !strings.HasPrefix(got.out, "afxdp:lo\n! link") || !strings.Contains(got.out, "\nlink: interface lo carries no Ethernet frames") {
		t.Errorf("%+v", got)
	}
	var i inspection
	if got := runLine("drivers --json afxdp:lo"); got.code != 0 || json.Unmarshal([]byte(got.out), &i) != nil {
		t.Fatalf("%+v", got)
	}
	if i.Spec != "afxdp:lo" || i.Ready || len(i.Facts) == 0 {
		t.Errorf("%+v", i)
	}
	for _, f := range i.Facts {
		if f.Name == "" || f.Value == "" {
			t.Errorf("a fact without a name or a value: %+v", f)
		}
	}
	if got := runLine("drivers afxdp:no-such-if"); got.code != 2 || !strings.Contains(got.err, "there is no interface no-such-if") {
		t.Errorf("%+v", got)
	}
}

// A warning is printed with its remedy, and the target still counts as ready.
func TestInspectionWithWarning(t *testing.T) {
	i := newInspection("packet:eth1", []hal.Fact{{Name: "packet order", Value: "not kept", Warning: "turn XPS off"}})
	var out strings.Builder
	if err := i.write(&out); err != nil {
		t.Fatal(err)
	}
	const want = "packet:eth1\n! packet order  not kept\nwarning: turn XPS off\n"
	if out.String() != want || !i.Ready {
		t.Errorf("ready: %v, output:\n%s", i.Ready, &out)
	}
}
