package runner

import "testing"

func TestSignature(t *testing.T) {
	const panics = "--- FAIL: TestX (0.00s)\npanic: index out of range [5] with length 3 [recovered, repanicked]\n\n" +
		"goroutine 7 [running]:\ntesting.tRunner.func1.2({0x1, 0x2})\n\t/go/src/testing/testing.go:1974 +0x232\n" +
		"panic({0x1?, 0x2?})\n\t/go/src/runtime/panic.go:860 +0x13a\n" +
		"runtime.goPanicIndex()\n\t/go/src/runtime/panic.go:115 +0x13a\n" +
		"example.org/shop.(*Shop).order(...)\n\t/src/shop/shop.go:41 +0x13a\nexample.org/shop.main()\n\t/src/shop/main.go:7 +0x1\n\ngoroutine 8 [select]:\n"
	for name, c := range map[string]struct{ output, want string }{
		"the error, and not what was said before and after it": {
			"=== RUN   TestX\n    x_test.go:9: hello\n    x_test.go:12: 11 of 10 orders after 1m2.5s: \"no \\\"such\\\" key\"\n    replay.go:3: " + hasFailed +
				"\n    x_test.go:14: something else\n    y.go:1: " + ReportBegin + " 4; to repeat\n",
			`x_test.go:12: # of # orders after #: "#"`},
		"without an event loop that has noticed": {
			"    x_test.go:12: oh\n        more of it\n    bubble.go:110: " + ReportBegin + " 4; to repeat\n    x_test.go:14: else\n", "x_test.go:12: oh"},
		"IDs and lists":        {"    x_test.go:12: 9f86d081-884c-7d65 lacks [3 4 5], has [7]\n", "x_test.go:12: # lacks [#], has [#]"},
		"in a subtest":         {"=== RUN   TestX/a\n        x_test.go:12: oh\n", "x_test.go:12: oh"},
		"a panic":              {panics, "panic: index out of range [#] with length # at shop.go:41"},
		"a panic after errors": {"    x_test.go:12: oh\n    x.go:1: " + hasFailed + "\n" + panics, "x_test.go:12: oh"},
		"no stack":             {"fatal error: all goroutines are asleep - deadlock!\n", "fatal error: all goroutines are asleep - deadlock!"},
		"nothing":              {"ok\n", ""},
	} {
		if got := SignatureOf(c.output); string(got) != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
