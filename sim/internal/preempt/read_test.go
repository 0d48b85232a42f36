package preempt

import (
	"runtime"
	"strings"
	"testing"
)

func TestWhoseRead(t *testing.T) {
	// Each stack begins with its innermost function. Those of "test" are in a test file.
	for calls, want := range map[string]bool{
		"test.TestX":                                           false,
		"lib.header test.TestX":                                true,
		"lib.header lib.serve":                                 true,
		"lib.Conn.Read test.TestX":                             false,
		"lib.header lib.Conn.Read test.TestX":                  false,
		"lib.Conn.Read bufio.Reader.Read test.TestX":           false,
		"lib.header lib.Conn.Read io.ReadAtLeast test.TestX":   true,
		"io.ReadAtLeast test.TestX":                            false,
		"lib.Limit.Read bufio.Reader.ReadLine lib.serve":       true,
		"lib.Conn.Read bufio.Reader.Peek net/http.conn.serve":  false,
		"net/http.conn.serve":                                  false,
		"io.copyBuffer lib.relay":                              false,
		"lib.Conn.Read io.copyBuffer lib.relay test.TestX":     false,
		"test.wrapper.Read lib.header test.TestX":              true,
		"test.handler lib.serve":                               false,
		"lib.header test.handler test.body.Read io.copyBuffer": true,
	} {
		stack := []runtime.Frame{{Function: ringtail + "/sim.split"}, {Function: "net.conn.Read"}}
		for function := range strings.FieldsSeq(calls) {
			f := runtime.Frame{Function: function, File: "x.go"}
			switch pkg, _, _ := strings.Cut(function, "."); pkg {
			case "test":
				f.File = "x_test.go"
			case "lib":
				f.Function = "example.com/" + function
			}
			stack = append(stack, f)
		}
		if got := isProgramsRead(stack); got != want {
			t.Errorf("%s: got %t", calls, got)
		}
	}
}
