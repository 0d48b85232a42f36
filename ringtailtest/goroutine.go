package ringtailtest

import (
	"regexp"
	"runtime"
	"strings"
)

// A goroutine is one entry of a stack dump.
type goroutine struct {
	id     string
	state  string // such as "running" or "chan receive (durable)"
	bubble string // the number of its synctest bubble, or empty
	stack  string
}

var (
	stackHeader = regexp.MustCompile(`^goroutine (\d+) [^[]*\[([^,\]]*)(?:.*synctest bubble (\d+))?`)
	testLine    = regexp.MustCompile(`[^/\s]+_test\.go:\d+`)
)

func currentGoroutine() *goroutine {
	var buf [512]byte // only the header matters
	g := parseGoroutine(string(buf[:runtime.Stack(buf[:], false)]))
	return &g
}

func allGoroutines() (all []goroutine) {
	buf := make([]byte, 1<<20)
	n := runtime.Stack(buf, true)
	for ; n == len(buf); n = runtime.Stack(buf, true) {
		buf = make([]byte, 2*len(buf))
	}
	for stack := range strings.SplitSeq(strings.TrimSpace(string(buf[:n])), "\n\n") {
		all = append(all, parseGoroutine(stack))
	}
	return all
}

func parseGoroutine(stack string) goroutine {
	m := stackHeader.FindStringSubmatch(stack)
	if m == nil {
		return goroutine{stack: stack}
	}
	return goroutine{id: m[1], state: m[2], bubble: m[3], stack: stack}
}

// place returns the lines of test files that g is executing, the innermost first.
func (g goroutine) place() string {
	calls, _, _ := strings.Cut(g.stack, "\ncreated by ")
	if lines := testLine.FindAllString(calls, -1); lines != nil {
		return strings.Join(lines, ", called at ")
	}
	return "this place"
}
