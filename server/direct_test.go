package server

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A script plays the core and the queue API of one connection, on the loop's goroutine. Its log has the
// calls of the service, the calls of the loop, and the state after each step.
type script struct {
	*Conn
	log      []string
	declines calls             // of the next batch
	reader   direct.LoopReader // of the pending direct pop
	ops      []api.Submission  // pending
}

func (s *script) note(a ...any) { s.log = append(s.log, fmt.Sprintln(a...)) }

// A scriptedStream is a script as a direct.LoopStream.
type scriptedStream struct {
	direct.LoopStream
	script *script
}

func (scriptedStream) UnreadHeld() int   { return 0 }
func (scriptedStream) IsAckedHeld() bool { return false }

func (stream scriptedStream) CallHeld(c calls, p *[]byte, r direct.LoopReader, _ direct.When) (declined calls) {
	s := stream.script
	declined, s.declines = c&s.declines, 0
	s.note("calls", c, declined, len(*p), crc32.ChecksumIEEE(*p))
	if c&^declined&callPop != 0 {
		s.reader = r
	}
	return declined
}

// serve is the handler. A request is a line with the sizes of its writes, or with a word.
func (s *script) serve(c *Conn, in []byte) (n int, err error) {
	s.note("request", len(in))
	line, _, isComplete := bytes.Cut(in, []byte("\n"))
	if !isComplete {
		return 0, nil
	}
	for word := range strings.FieldsSeq(string(line)) {
		size, _ := strconv.Atoi(word)
		_, failure := c.Write(bytes.Repeat([]byte{byte(len(s.log))}, size))
		s.note("write", failure, c.loop.memory.used)
		if word == "quit" {
			err = io.EOF
		}
	}
	return len(line) + 1, err
}

// send passes up to shortBytes to a pending pop. No bytes are the EOF.
func (s *script) send(text string) {
	switch r := s.reader; {
	case r == nil:
		s.complete(api.Completion{Op: api.OpPop, SGA: api.SGAOf([]byte(text)), EOF: text == ""})
	case text == "":
		r.End(true)
	default:
		copy(r.Extend(len(text)), text)
	}
	s.reader = nil
	s.loop.direct.handleArrivals(false)
	s.endStep()
}

// complete completes the pending op of done's kind, if there is one.
func (s *script) complete(done api.Completion) {
	if i := slices.IndexFunc(s.ops, func(op api.Submission) bool { return op.Op == done.Op }); i >= 0 {
		done.N = s.ops[i].SGA.Len()
		s.ops = slices.Delete(s.ops, i, i+1)
		s.handle(&done)
	}
}

// flush executes the direct calls.
func (s *script) flush() {
	s.loop.direct.executeCalls()
	s.endStep()
}

func (s *script) endStep() {
	l := s.loop
	for _, op := range l.batch {
		s.note("op", op.Op, op.N, op.SGA.Len())
	}
	s.ops, l.batch = append(s.ops, l.batch...), nil
	s.note("state", s.phase, s.in.len(), s.out.len(), s.direct.calls, s.rx, s.tx, s.dispatch, s.grant, s.closure,
		len(l.direct.callers), l.memory.used, l.memory.spareBytes)
}

// wake does what the mailbox does for Conn.Wake.
func (s *script) wake() {
	if s.phase < closing {
		s.dispatch.isWoken = true
		s.advance()
	}
}

// compareScripts plays a script with and without the shortcuts.
func compareScripts(t *testing.T, play func(*script)) {
	var short, long script
	for _, s := range []*script{&short, &long} {
		l := newTestLoop(t)
		l.values, l.takesLongWay, l.direct.core, l.direct.inTurn = t.Context(), s == &long, new(otherCore), true
		l.service.handler = s.serve
		l.service.onWake = func(c *Conn, isLast bool) error {
			s.note("wake", isLast)
			_, err := c.Write([]byte("woken"))
			return err
		}
		s.Conn = l.addTestConn()
		s.direct.stream = scriptedStream{script: s}
		s.advance()
		s.flush()
		play(s)
		s.flush()
		s.note("end")
	}
	for i, got := range short.log {
		if got != long.log[i] {
			t.Fatalf("entry %d is\n%sand without the shortcuts\n%s", i, got, long.log[i])
		}
	}
}

// Each case but the first breaks one condition of a shortcut.
func TestShortcutsStopAtEachCondition(t *testing.T) {
	sending := func(text string) func(*script) { return func(s *script) { s.send(text) } }
	declining := func(c calls) func(*script) { return func(s *script) { s.declines = c; s.send("10\n") } }
	for name, play := range map[string]func(*script){
		"the usual request":      sending("10\n"),
		"no response":            sending("\n"),
		"an empty write":         sending("0\n"),
		"two writes":             sending("10 10\n"),
		"two pieces":             sending(fmt.Sprintln(bulkBytes + 1)),
		"the last request":       sending("10 quit\n"),
		"a long request":         sending(fmt.Sprintf("%*d\n", shortBytes-1, 10)),
		"requests that wait":     sending(fmt.Sprintf("%d\n10\n", enoughOutput)),
		"a declined push":        declining(callPush),
		"a declined pop":         declining(callPop),
		"a wake before the push": func(s *script) { s.send("10\n"); s.wake() },
		"a stop before the push": func(s *script) { s.send("10\n"); s.loop.isStopping = true },
		"an EOF during the push": func(s *script) { declining(callPush)(s); s.flush(); s.send("") },
		"no memory": func(s *script) {
			s.loop.memory.used[longRequests] = s.loop.memory.limit - minBuffer + 1
			s.send("10\n")
		},
		"a job that waits for the push": func(s *script) {
			s.send("10\n")
			s.job = &job{conn: s.Conn, try: func() bool { s.note("try"); return false }}
		},
		"TLS": func(s *script) {
			s.send("10\n")
			s.tls = &session{conn: new(tls.Conn), out: s.out.first, isEstablished: true}
			s.out.first = buffer{}
		},
	} {
		t.Run(name, func(t *testing.T) { compareScripts(t, play) })
	}
}

func TestShortcutsChangeNothingInRandomTraffic(t *testing.T) {
	for seed := range uint64(testenv.Size(200, 2000, 100_000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			compareScripts(t, func(s *script) {
				random := rand.New(rand.NewPCG(seed, 0))
				size := func(bits int) int { return random.IntN(1 << random.IntN(bits)) }
				for range 100 {
					switch event := random.IntN(300); {
					case event == 0:
						s.send("")
					case event == 1:
						s.send("10 quit\n")
					case event == 2:
						s.loop.isStopping = true
					case event < 10:
						s.wake()
					case event < 20:
						s.declines = []calls{callPush | callShut, callPop}[event%2]
					case event < 30:
						s.send(strings.Repeat("1\n", size(10)) + " ") // the last request is incomplete
					case event < 60:
						s.complete(api.Completion{Op: api.OpPush})
					case event < 170:
						s.send(fmt.Sprintf("%*d\n", min(size(15), shortBytes-1), size(19)))
					default:
						s.flush()
					}
				}
			})
		})
	}
}

// A segment in several frames must reach the handler as one request, up to the size of a direct pop.
func TestPiecesOfASegmentMakeOneArrival(t *testing.T) {
	l := newTestLoop(t)
	l.direct.inTurn = true
	a, b := (*reader)(l.addTestConn()), (*reader)(l.addTestConn())
	copy(a.Extend(3), "one")
	copy(a.Extend(3), "two")
	b.Extend(1)
	b.Extend(shortBytes)
	if got := l.direct.arrived; len(got) != 2 || string(got[0].data) != "onetwo" || len(got[1].data) != shortBytes {
		t.Errorf("%d arrivals, of which the first has %q", len(got), got[0].data)
	}
}
