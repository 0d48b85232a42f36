package build

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/interop/internal/actor"
)

// A comparison runs sequences in two worlds, in lockstep. It is safe for concurrent use.
type comparison struct {
	t           *testing.T
	setup       setup
	linux, host world
	logsCalls   bool

	freePorts    chan int // the first port of each free block, the least recently used block first
	lastSequence atomic.Int64
	reported     sync.Map // the set of kinds that have failed the test
}

func newComparison(t *testing.T, s setup, program string) *comparison {
	const firstPort, blocks = 2000, 3000 // below the ephemeral ports
	onKernel := s
	onKernel.mode = control
	c := &comparison{
		t:         t,
		setup:     s,
		linux:     newWorld(t, onKernel, program),
		host:      newWorld(t, s, program),
		freePorts: make(chan int, blocks),
	}
	for i := range blocks {
		c.freePorts <- firstPort + i*len(portNames)
	}
	return c
}

// A pace tells how long a run waits.
type pace struct {
	pause    time.Duration // after each step, for its packets to arrive
	patience time.Duration // for a call that cannot block, or that has returned in the other world
}

var (
	paces = []pace{
		{5 * time.Millisecond, 500 * time.Millisecond},
		{10 * time.Millisecond, 500 * time.Millisecond},
		{20 * time.Millisecond, time.Second},
		{50 * time.Millisecond, time.Second},
		{100 * time.Millisecond, 2 * time.Second},
		{300 * time.Millisecond, 5 * time.Second},
		{time.Second, 20 * time.Second},
	}
	shrinkingPace = pace{100 * time.Millisecond, time.Second}
)

// run executes a sequence, and returns its first difference that is not accepted, or nil. A call that blocks in
// both worlds stays pending while the next steps run.
func (c *comparison) run(steps []step, p pace) *difference {
	firstPort := <-c.freePorts
	defer func() { c.freePorts <- firstPort }()
	number := int(c.lastSequence.Add(1))
	linux := &execution{world: c.linux, number: number, firstPort: firstPort}
	host := &execution{world: c.host, number: number, firstPort: firstPort}
	both := executions{linux, host}
	defer both.callAll(actor.End, p.patience)

	var pending []int
	for i, s := range steps {
		both.perform(s, p)
		pending = slices.Insert(pending, 0, i) // a dial reveals its port before the accept that it has ended
		for _, call := range slices.Clone(pending) {
			if !linux.await(call, 0) && !host.await(call, 0) {
				continue
			}
			both.await(call, p.patience)
			pending = slices.DeleteFunc(pending, func(other int) bool { return other == call })
			d := &difference{c.setup, steps[:i+1], call, linux.result(call), host.result(call)}
			if c.logsCalls {
				c.t.Logf("%v: Linux %v, host %v", steps[call], d.linux, d.host)
			}
			if d.linux == d.host {
				continue
			}
			accepted := d.acceptedAs()
			if accepted == nil {
				return d
			}
			if !accepted.keepsState {
				return nil
			}
		}
	}
	return nil
}

// An execution is one run of a sequence in one world.
type execution struct {
	world
	number    int
	firstPort int
	calls     []*startedCall // by the index of their step
	ephemeral []int          // the other ports, in the order in which results have shown them
}

type startedCall struct {
	arrives <-chan actor.Result
	result  *actor.Result // nil until it has arrived
}

// blocked is the result of a call that has not returned.
var blocked = actor.Result{Class: "blocks"}

func (e *execution) start(s step) {
	call := s.Call
	call.Sequence = e.number
	call.Address = e.withPort(call.Address)
	call.Local = e.withPort(call.Local)
	e.calls = append(e.calls, &startedCall{arrives: e.world[s.role].Start(call)})
}

// await waits at most for limit, and reports whether a call has returned.
func (e *execution) await(call int, limit time.Duration) bool {
	c := e.calls[call]
	if c.result == nil {
		c.result = receive(c.arrives, limit)
	}
	return c.result != nil
}

// receive returns the value of a channel, or nil if none arrives within limit.
func receive[T any](c <-chan T, limit time.Duration) *T {
	if limit == 0 && len(c) == 0 {
		return nil
	}
	select {
	case value := <-c:
		return &value
	case <-time.After(limit):
		if len(c) == 0 {
			return nil
		}
		return new(<-c)
	}
}

// result returns the result of a call, without the details that differ between any two runs.
func (e *execution) result(call int) actor.Result {
	r := e.calls[call].result
	if r == nil {
		return blocked
	}
	return actor.Result{Value: e.normalize(r.Value), Class: r.Class, Text: e.normalize(r.Text)}
}

// withPort replaces the name of a port at the end of an address with its number.
func (e *execution) withPort(address string) string {
	for i, name := range portNames {
		if ip, ok := strings.CutSuffix(address, name); ok {
			return fmt.Sprint(ip, ":", e.firstPort+i)
		}
	}
	return address
}

var (
	portPattern      = regexp.MustCompile(`:\d{4,5}\b`)
	linkLocalPattern = regexp.MustCompile(`fe80::[0-9a-f:]+`)
)

// normalize replaces the sequence's ports with their names, and the other ports with #1, #2 and so on. It
// also hides link-local addresses, which derive from random MAC addresses.
func (e *execution) normalize(text string) string {
	text = linkLocalPattern.ReplaceAllString(text, "fe80::")
	return portPattern.ReplaceAllStringFunc(text, func(match string) string {
		port, _ := strconv.Atoi(match[1:])
		if i := port - e.firstPort; 0 <= i && i < len(portNames) {
			return portNames[i]
		}
		if !slices.Contains(e.ephemeral, port) {
			e.ephemeral = append(e.ephemeral, port)
		}
		return fmt.Sprint(":#", slices.Index(e.ephemeral, port)+1)
	})
}

// executions are the two halves of a run.
type executions [2]*execution

// perform starts a step, and waits until it has probably had all of its effects.
func (both executions) perform(s step, p pace) {
	for _, e := range both {
		e.start(s)
	}
	if !s.Waits() {
		both.await(len(both[0].calls)-1, p.patience)
	}
	time.Sleep(p.pause)
	both.callAll(actor.Ping, p.patience) // on a busy machine, an actor may not have run during the pause
}

func (both executions) await(call int, limit time.Duration) {
	for _, e := range both {
		e.await(call, limit)
	}
}

// callAll calls a method without a socket in all actors, and waits at most for limit for each of them.
func (both executions) callAll(method string, limit time.Duration) {
	var results []<-chan actor.Result
	for _, e := range both {
		for _, client := range e.world {
			results = append(results, client.Start(actor.Call{Sequence: e.number, Method: method}))
		}
	}
	for _, result := range results {
		receive(result, limit)
	}
}

// A difference is a call whose results differ.
type difference struct {
	setup       setup
	steps       []step // all that were started
	call        int    // an index of steps
	linux, host actor.Result
}

var (
	addressPattern = regexp.MustCompile(`(\[[^\]]*\]|[\d.]+):[#\w]+`)
	numberPattern  = regexp.MustCompile(`\b[1-9]\d*\b`)
)

// kind returns a text that is equal for differences that probably have one cause, such as
//
//	subject Read: Linux {0 EOF}, host {n}
//
// A stands for any address, and n for any number but 0.
func (d *difference) kind() string {
	s := d.steps[d.call]
	if d.linux.Value == d.host.Value && d.linux.Class == d.host.Class {
		return fmt.Sprintf("%s %s: the text of the error", s.role, s.Method)
	}
	blur := func(r actor.Result) string {
		value := addressPattern.ReplaceAllString(r.Value, "A")
		return strings.TrimSpace(numberPattern.ReplaceAllString(value, "n") + " " + r.Class)
	}
	return fmt.Sprintf("%s %s: Linux {%s}, host {%s}", s.role, s.Method, blur(d.linux), blur(d.host))
}

// String returns the kind, the steps with a mark at the call, and both results.
func (d *difference) String() string {
	lines := []string{d.kind()}
	for i, s := range d.steps {
		mark := "  "
		if i == d.call {
			mark = "> "
		}
		lines = append(lines, mark+s.String())
	}
	return fmt.Sprintf("%s\nLinux: %q\nhost:  %q", strings.Join(lines, "\n"), d.linux, d.host)
}
