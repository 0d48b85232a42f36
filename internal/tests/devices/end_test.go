package devices

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

const (
	bufferSize = 64 << 10 // of a connection; all short pushes of a sequence fit into it
	bigPush    = 1 << 20  // it completes only if the other end reads
	period     = 251      // of pattern
	deadPort   = 1999
)

// sizes has the number of bytes that each call pushes. Those that begin with "to" use PushTo.
var sizes = map[string]int{
	"push": 4, "push0": 0, "push3k": 3000, "pushbig": bigPush,
	"to": 4, "to0": 0, "todead": 4, "tohuge": 66_000,
}

// pattern is the content of every stream and datagram.
var pattern = func() []byte {
	p := make([]byte, bigPush+period)
	for i := range p {
		p[i] = byte(i % period)
	}
	return p
}()

// An end makes the calls of the program or of its peer in one sequence, and records the results.
type end struct {
	lib          *api.LibOS
	network      api.Network
	local, other netip.AddrPort
	qd, listener api.QD

	calls   int // so far
	pending map[api.Token]call
	results []string // of the current step

	pushed, accepted, popped int // bytes of a stream
	isDraining               bool
	discards                 bool // a graceful close takes the bytes that the pending pops leave
}

// A call is one word of a step. Its number counts the calls of its end.
type call struct {
	number int
	name   string
}

func (e *end) open(listens bool) {
	e.pending = map[api.Token]call{}
	e.qd = must1(e.lib.Socket(e.network))
	if e.network.Stream() {
		must(e.lib.SetOption(e.qd, api.ReadBuffer(bufferSize)))
		must(e.lib.SetOption(e.qd, api.WriteBuffer(bufferSize)))
	}
	must(e.lib.Bind(e.qd, e.local))
	if listens {
		must(e.lib.Listen(e.qd, 8))
		e.listener, e.qd = e.qd, 0
	}
}

// play makes the calls of one step.
func (e *end) play(names []string, isBatch bool) {
	var subs []api.Submission
	var calls []call
	flush := func() {
		must(e.lib.SubmitAll(subs))
		for i, c := range calls {
			e.pending[subs[i].Token] = c
		}
		subs, calls = nil, nil
	}
	for _, name := range names {
		e.calls++
		c := call{e.calls, name}
		switch sub := e.submission(name); {
		case sub.Op == api.OpPop && e.isDraining: // it would race with the next pop of the drain
		case sub.Op == 0:
			flush()
			e.record(c, describe(e.callWithoutToken(name)))
		case isBatch:
			subs = append(subs, sub)
			calls = append(calls, c)
		default:
			e.start(c, sub)
		}
		e.isDraining = e.isDraining || name == "drain"
		e.discards = e.discards || name == "graceful"
	}
	flush()
}

// submission returns the submission for a call. Its Op is zero if the call has no token.
func (e *end) submission(name string) api.Submission {
	s := api.Submission{QD: e.qd}
	to := e.other
	if strings.HasSuffix(name, "dead") {
		to = netip.AddrPortFrom(to.Addr(), deadPort)
	}
	message := func(size int) api.Message { return api.Message{Buffers: [][]byte{pattern[:size]}, Addr: to} }
	switch name {
	case "accept":
		s.Op, s.QD = api.OpAccept, e.listener
	case "connect", "connectdead":
		s.Op, s.Addr = api.OpConnect, to
	case "pop":
		s.Op, s.N = api.OpPop, 4
	case "drain": // pops until EOF or an error
		s.Op, s.N = api.OpPop, bufferSize
	case "popbatch":
		s.Op, s.Batch = api.OpPop, []api.Message{{Buffers: [][]byte{make([]byte, 100)}}}
	case "push", "push0", "push3k", "pushbig":
		s.Op, s.SGA = api.OpPush, api.SGAOf(pattern[e.pushed%period:][:sizes[name]])
		if e.network.Stream() {
			e.pushed += sizes[name]
		}
	case "to", "to0", "todead", "tohuge":
		s.Op, s.SGA, s.Addr = api.OpPush, api.SGAOf(pattern[:sizes[name]]), to
	case "pushbatch":
		s.Op, s.Batch = api.OpPush, []api.Message{message(500), message(500), message(7)}
	case "badbatch":
		s.Op, s.Batch = api.OpPush, []api.Message{message(500), message(sizes["tohuge"]), message(7)}
	case "timer":
		s.Op, s.Timeout = api.OpTimer, time.Hour
	case "async":
		s.Op = api.OpClose
	case "graceful":
		s.Op, s.Timeout = api.OpClose, time.Hour
	}
	return s
}

// start starts a submission by its own method.
func (e *end) start(c call, s api.Submission) {
	var token api.Token
	var err error
	switch {
	case s.Op == api.OpAccept:
		token, err = e.lib.Accept(s.QD)
	case s.Op == api.OpConnect:
		token, err = e.lib.Connect(s.QD, s.Addr)
	case s.Op == api.OpPop && s.Batch != nil:
		token, err = e.lib.PopBatch(s.QD, s.Batch)
	case s.Op == api.OpPop:
		token, err = e.lib.PopN(s.QD, s.N)
	case s.Batch != nil:
		token, err = e.lib.PushBatch(s.QD, s.Batch)
	case s.Addr.IsValid():
		token, err = e.lib.PushTo(s.QD, s.SGA, s.Addr)
	case s.Op == api.OpPush:
		token, err = e.lib.Push(s.QD, s.SGA)
	case s.Op == api.OpTimer:
		token, err = e.lib.Timer(s.QD, s.Timeout)
	case s.Timeout > 0:
		token, err = e.lib.GracefulClose(s.QD, s.Timeout)
	default:
		token, err = e.lib.AsyncClose(s.QD)
	}
	if err != nil {
		e.record(c, describe(err))
		return
	}
	e.pending[token] = c
}

func (e *end) callWithoutToken(name string) error {
	switch name {
	case "close":
		return e.lib.Close(e.qd)
	case "reset":
		return errors.Join(e.lib.SetOption(e.qd, api.Linger(0)), e.lib.Close(e.qd))
	case "shutr":
		return e.lib.Shutdown(e.qd, api.ShutRead)
	case "shutw":
		return e.lib.Shutdown(e.qd, api.ShutWrite)
	case "peeraddr":
		_, err := e.lib.PeerAddr(e.qd)
		return err
	case "cancel":
		return e.cancelOldest()
	}
	panic("unknown call " + name)
}

// cancelOldest cancels a pop or a timer. How much a canceled push has sent depends on the buffers.
func (e *end) cancelOldest() error {
	byAge := func(a, b api.Token) int { return e.pending[a].number - e.pending[b].number }
	for _, token := range slices.SortedFunc(maps.Keys(e.pending), byAge) {
		switch e.pending[token].name {
		case "pop", "popbatch", "drain", "timer":
			return e.lib.Cancel(token)
		}
	}
	return nil
}

// poll records the completions that are ready, and reports whether there were any.
func (e *end) poll() bool {
	var done [16]api.Completion
	n := e.lib.Poll(done[:])
	for _, completion := range done[:n] {
		e.complete(completion)
	}
	return n > 0
}

func (e *end) complete(done api.Completion) {
	defer done.SGA.Free()
	c := e.pending[done.Token]
	delete(e.pending, done.Token)
	result := describe(done.Err)
	switch {
	case done.EOF:
		result = "EOF"
	case done.Op == api.OpAccept && done.Err == nil:
		e.qd = done.New
		result = fmt.Sprint("right addresses: ", done.From == e.other && done.To == e.local)
	case done.Op == api.OpPop && done.Err == nil:
		e.received(c, done)
		return
	case done.Op == api.OpPush && e.network.Stream():
		e.accepted += done.N
	case done.Op == api.OpPush:
		result += fmt.Sprint(", N=", done.N)
	}
	e.isDraining = e.isDraining && c.name != "drain"
	e.record(c, result)
}

// received records a pop that has data, and continues a drain.
func (e *end) received(c call, done api.Completion) {
	data, from, isTruncated := done.SGA.Append(nil), done.From, done.Truncated
	if done.Batch != nil {
		m := done.Batch[0]
		data, from, isTruncated = m.Buffers[0][:m.N], m.Addr, m.Truncated
	}
	if !bytes.HasPrefix(pattern[e.popped%period:], data) {
		panic("a pop has returned the wrong bytes")
	}
	if e.network.Stream() {
		e.popped += len(data)
	}
	switch {
	case !e.network.Stream():
		e.record(c, fmt.Sprintf("%d bytes, truncated: %v, right sender: %v", len(data), isTruncated, from == e.other))
	case c.name != "drain": // the pieces of a long stream differ from run to run
		e.record(c, fmt.Sprint(len(data), " bytes"))
	}
	if c.name == "drain" {
		e.start(c, e.submission(c.name))
	}
}

func (e *end) record(c call, result string) {
	e.results = append(e.results, fmt.Sprintf("%2d %s: %s", c.number, c.name, result))
}

// describe returns the errno of err, because the rest of its text has addresses and descriptors.
func describe(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if err != nil {
		return err.Error()
	}
	return "ok"
}

// view returns the results of the step in the order of their calls. sent is the number of bytes
// that the other end has pushed into a stream.
func (e *end) view(sent int) string {
	slices.SortStableFunc(e.results, func(a, b string) int { return strings.Compare(a[:2], b[:2]) })
	return fmt.Sprintf("%q, has popped all bytes: %v", e.results, e.popped >= sent || e.discards)
}
