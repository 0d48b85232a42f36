package runner

import (
	"strings"
	"testing"
)

func TestExcerpt(t *testing.T) {
	const (
		begin  = "=== RUN   TestX\n    run.go:1: sim: seed 4\n"
		failed = "    x_test.go:2: oh\n        more\n"
		end    = "    run.go:2: " + hasFailed + "\n    run.go:3: " + ReportBegin + " 4\n        note: shared\n--- FAIL: TestX (0.00s)\n"
	)
	for name, c := range map[string]struct{ log, want string }{
		"an error":         {failed, "x_test.go:2: oh\n    more\nnote: shared"},
		"a repeated error": {failed + "    x_test.go:3: bye\n" + failed, "x_test.go:2: oh\n    more\nx_test.go:3: bye\nnote: shared"},
		"a long log": {
			strings.Repeat("    x_test.go:1: hi\n", 50) + failed,
			"(12 earlier lines)\n" + strings.Repeat("x_test.go:1: hi\n", 38) + "x_test.go:2: oh\n    more\nnote: shared",
		},
	} {
		if got := excerpt(begin + c.log + end); got != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
	}
}
