package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/page"
	"github.com/ringtail-net/ringtail/sim/internal/recent"
)

// keptOutput is how many lines of output a world keeps. shownOutput is how many lines are in the error about a
// process that has ended.
const (
	keptOutput  = 1 << 15
	shownOutput = 10
)

// An output has the last lines that the processes of [Main] have written to standard output and standard error. The
// lines are not in the capture, because logs contain addresses of memory, which would change the run's identity. Any
// goroutine may call its methods.
type output struct {
	mu   sync.Mutex // a leaf lock
	list recent.List[outputLine]
}

type outputLine struct {
	host string
	page.Line
}

func (o *output) add(host string, at int64, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list.Add(outputLine{host, page.Line{At: time.Duration(at), Text: text}}, keptOutput)
}

// lines returns the kept lines, in the order of time.
func (o *output) lines() []outputLine {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.list.Last(keptOutput))
}

// bytes returns the kept lines as a file.
func (o *output) bytes() (b []byte) {
	for _, l := range o.lines() {
		b = fmt.Appendf(b, "%.6fs %s: %s\n", l.At.Seconds(), l.host, l.Text)
	}
	return b
}

// tail returns the last lines of a host for an error, or "" if there are none.
func (o *output) tail(host string) (text string) {
	lines := slices.DeleteFunc(o.lines(), func(l outputLine) bool { return l.host != host })
	for _, l := range lines[max(0, len(lines)-shownOutput):] {
		text += "\n\t" + l.Text
	}
	if text == "" {
		return ""
	}
	return "\nits last output:" + text
}
