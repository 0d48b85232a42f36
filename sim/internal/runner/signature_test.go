package runner

import (
	"errors"
	"strings"
	"testing"
)

func TestSignature(t *testing.T) {
	const panics = "--- FAIL: TestX (0.00s)\npanic: index out of range [5] with length 3 [recovered, repanicked]\n\n" +
		"goroutine 7 [running]:\ntesting.tRunner.func1.2({0x1, 0x2})\n\t/go/src/testing/testing.go:1974 +0x232\n" +
		"panic({0x1?, 0x2?})\n\t/go/src/runtime/panic.go:860 +0x13a\n" +
		"runtime.goPanicIndex()\n\t/go/src/runtime/panic.go:115 +0x13a\n" +
		"example.org/shop.(*Shop).order(...)\n\t/src/shop/shop.go:41 +0x13a\nexample.org/shop.main()\n\t/src/shop/main.go:7 +0x1\n\ngoroutine 8 [select]:\n"
	const (
		panicSignature = "panic: index out of range [#] with length # at shop.go:41"
		write          = "Write at 0x00c0 by goroutine 8:\n  runtime.mapassign()\n      /go/src/runtime/map.go:1 +0x0\n  shop.add()\n      /src/shop.go:7 +0x44\n\n"
		read           = "Previous read at 0x00c0 by goroutine 7:\n  shop.count()\n      /src/shop.go:12 +0x3\n\n"
		inBuffer       = "Read at 0x00c0 by goroutine 7:\n  bytes.(*Buffer).Len()\n      /go/src/bytes/buffer.go:9 +0x3\n  example.org/shop.log()\n      /src/log.go:5 +0x3\n\n"
		race           = "==================\nWARNING: DATA RACE\n"
	)
	for name, c := range map[string]struct{ firstError, output, want string }{
		"an error":                       {`x_test.go:12: 11 of 10 orders after 1m2.5s: "no \"such\" key"`, "", `x_test.go:12: # of # orders after #: "#"`},
		"IDs and lists":                  {"x_test.go:12: 9f86d081-884c-7d65 lacks [3 4 5], has [7]", "", "x_test.go:12: # lacks [#], has [#]"},
		"a panic":                        {"", panics, panicSignature},
		"a panic after an error":         {"x_test.go:12: oh", panics, "x_test.go:12: oh"},
		"a panic after a recovered one":  {"", "panic: it was recovered\n" + panics, panicSignature},
		"a panic in an unfinished line":  {"", "please wait...panic: oh\n\tpanic: again\n", "panic: oh"},
		"no stack":                       {"", "fatal error: all goroutines are asleep - deadlock!\n", "fatal error: all goroutines are asleep - deadlock!"},
		"a data race":                    {"testing.go:1: " + raceError, race + write + read, "data race between shop.go:12 and shop.go:7"},
		"a data race in the other order": {"testing.go:1: " + raceError, race + read + write, "data race between shop.go:12 and shop.go:7"},
		"a data race in a library":       {"testing.go:1: " + raceError, race + inBuffer + write, "data race between log.go:5 and shop.go:7"},
		"nothing":                        {"", "ok\n", Ended + "exit status 3"},
	} {
		child := childResult{output: c.output, err: errors.New("exit status 3"), last: seedResult{firstError: c.firstError}}
		if got := child.signature(); string(got) != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestHeadlineKeepsTheWords(t *testing.T) {
	const wrong, panics = `x_test.go:12: got 11 and "a"`, "panic: index out of range [5] with length 3"
	for want, child := range map[string]childResult{
		wrong:                       {last: seedResult{firstError: wrong}},
		panics:                      {last: seedResult{crash: panics}},
		"fatal error: 7 are asleep": {output: "fatal error: 7 are asleep\n"},
		"x_test.go:12:" + strings.Repeat("é", maxHeadline) + "…": {last: seedResult{firstError: "x_test.go:12:" + strings.Repeat("é", 5000)}},
	} {
		if got := child.headline(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
