package api_test

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// TestModel makes random calls of the queue API, on two hosts and a link that loses, delays,
// duplicates and reorders frames, and compares the completions with a model: see [model].
//
// The seed is fixed unless you pass -ringtail.long. A failure prints the file, under
// testdata/rapid, and the seed that repeat it:
//
//	go test ./api -run TestModel -rapid.failfile=…
//	go test ./api -run TestModel -rapid.seed=…
//
// Time is that of a synctest bubble, so a retransmission takes no real time. The scheduler still
// orders goroutines freely, so a seed repeats a failure most of the time, not always.
func TestModel(t *testing.T) {
	checks, steps := 30, 300
	if testenv.Long() {
		checks, steps = 300, 500
	}
	var directCalls []string
	if testenv.TCP() == stack.TCPRingtail {
		directCalls = []string{heldAccepts, heldReads, heldCloses, reusedSockets}
	}
	testModel(t, checks, steps, directCalls, func(t *rapid.T, run func(*rapid.T, [2]*modelHost)) {
		rapid.SyncTest(t, func(t *rapid.T) { run(t, hostsOnBadWire(t)) })
	})
}

// testModel runs the test on the hosts that with makes. It must reach all of directCalls.
func testModel(t *testing.T, checks, steps int, directCalls []string, with func(t *rapid.T, run func(*rapid.T, [2]*modelHost))) {
	few := rapidDefault(t, "rapid.checks", checks) || testing.Short() // with -short rapid runs a fifth
	rapidDefault(t, "rapid.steps", steps)
	if !testenv.Long() {
		rapidDefault(t, "rapid.seed", 1)
	}
	total := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		// This timer is outside of the bubble, whose clock stands still while a goroutine spins.
		watchdog := time.AfterFunc(2*time.Minute, func() { panic("no end in sight:\n" + stacks()) })
		defer watchdog.Stop()
		with(t, func(t *rapid.T, hosts [2]*modelHost) {
			m := newModel(t, hosts)
			defer m.exit()
			t.Repeat(m.actions())
			m.finish(t)
			m.exit()
			m.check(t)
			m.count(total)
		})
	})
	t.Log(total)
	for _, what := range append(directCalls,
		"whole streams", "bytes", "pushes cut short", "datagrams", "messages", "timer", "refused submissions", "drop", "waits", "waits in vain",
	) {
		if total[what] == 0 && !few {
			t.Errorf("no %s at all: the test shows little", what)
		}
	}
}

// count adds the numbers of this run to total.
func (m *model) count(total map[string]int) {
	total["steps"] += m.steps
	for _, s := range m.streams {
		total["streams"]++
		if s.connected && !s.cut {
			total["whole streams"]++
		}
		for _, t := range s.directions {
			for _, p := range t.pops {
				total["bytes"] += len(p.p)
			}
			for _, p := range t.pushes {
				if p.n < p.size {
					total["pushes cut short"]++
				}
			}
		}
	}
	for _, d := range m.sent {
		total["datagrams"] += d.came
	}
	for _, h := range m.hosts {
		for what, n := range h.seen {
			total[what] += n
		}
	}
}

// rapidDefault sets a flag of rapid unless it was given on the command line.
func rapidDefault(t *testing.T, name string, value int) (given bool) {
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	f := flag.Lookup(name)
	if old := f.Value.String(); !given {
		must(f.Value.Set(strconv.Itoa(value)))
		t.Cleanup(func() { must(f.Value.Set(old)) })
	}
	return given
}

func stacks() string {
	buf := make([]byte, 1<<20)
	return string(buf[:runtime.Stack(buf, true)])
}

// A model is the expected behaviour:
//
//   - every token completes once, with the right value in every field, and as canceled
//     only if it was canceled or its queue closed;
//   - the bytes pushed into one end of a stream come out of the other, in order and without a gap;
//     all of them if neither end was cut off (see stream.cut);
//   - a datagram arrives whole, or cut to the size of the pop, at the socket that it was sent to,
//     and more than once only if the link duplicated it;
//   - a memory queue returns the messages that it accepted, in order, and no op on it waits without need;
//   - every connection is accepted, or refused if its listener is closed, whatever was submitted behind the connect;
//   - at the end no memory, op, socket or goroutine is left.
//
// The model records a call before it is made, so a completion always finds the record.
type model struct {
	steps   int
	batches bool // this step submits by SubmitAll
	hosts   [2]*modelHost
	waits   sync.WaitGroup // goroutines that wait for completions

	mu          sync.Mutex // guards the following, and all that it points to
	waiting     int        // goroutines in waits with a time limit
	completions int
	listeners   []*modelListener
	streams     []*stream
	dgrams      []*dgramSocket
	sent        []*sentDgram
	memories    []*modelMemory
	port        uint16
	errs        []error
}

type modelHost struct {
	m       *model
	lib     *api.LibOS
	addr    netip.Addr
	options []api.Option // of TCP sockets
	left    func() []any // the sockets and pending ops of the transport

	duplicates bool // the link duplicates some packets

	pending []*modelOp // in the order of submission
	seen    map[string]int

	collects bool       // inOneBatch is running
	batch    []*modelOp // the ops for the next SubmitAll

	sockets map[direct.Stream]bool // all that the host has had
	holder  api.QD                 // the queue that has last tried to hold a core
}

// linkFaults are the faults of both directions, in some of the runs. A few losses are enough,
// because most faults of a stream are at its beginning and end.
var linkFaults = []wrap.Faults{
	{Dir: wrap.Tx, Delay: 500 * time.Microsecond},
	{Dir: wrap.Tx, Delay: 500 * time.Microsecond, Jitter: 400 * time.Microsecond, Drop: 0.01, Dup: 0.01, Reorder: 0.01},
}

func newModel(t *rapid.T, hosts [2]*modelHost) *model {
	m := &model{port: 10_000, hosts: hosts}
	for _, h := range m.hosts {
		h.m, h.seen = m, map[string]int{}
		h.sockets = map[direct.Stream]bool{}
		if rapid.Bool().Draw(t, "somebody takes completions all the time") {
			m.take(h)
		}
	}
	return m
}

// hostsOnBadWire makes two hosts on a wire in memory, with faults. They have no seed, so they defer
// work and reuse sockets as in production.
func hostsOnBadWire(t *rapid.T) (hosts [2]*modelHost) {
	faults := linkFaults[even(t, "faults", len(linkFaults))]
	seed := rapid.Uint64().Draw(t, "seed of the link")
	wire := must1(loopback.New(loopback.Config{}))
	var ready [2]*stack.Host
	for i := range hosts {
		prefix := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 24)
		dev := wrap.Inject(must1(wire.Device(loopback.Config{})), wrap.InjectOptions{Faults: faults, Seed: seed + uint64(i)})
		host := must1(newHost(stack.Config{
			Name:       prefix.String(),
			Interfaces: []stack.Interface{{Device: dev, Addrs: []netip.Prefix{prefix}}},
			ReadBuffer: 64 << 10, WriteBuffer: 64 << 10, // many pushes find the window closed
		}))
		ready[i] = host
		hosts[i] = &modelHost{lib: api.New(host, api.Config{Strict: true}), addr: prefix.Addr(), duplicates: faults.Dup > 0, left: func() (all []any) {
			s := host.Stats()
			// A closed connection counts until its peer has acknowledged everything. If the peer's
			// host exited before that, Exit would rightly report the rest as undelivered.
			for _, c := range slices.Concat(s.Conns, s.Unowned) {
				all = append(all, c)
			}
			if s.Waiting+s.Posted > 0 {
				all = append(all, fmt.Sprintf("%d ops wait, and %d are posted", s.Waiting, s.Posted))
			}
			return all
		}}
	}
	for _, h := range ready {
		must(h.Ready(ctx))
	}
	return hosts
}

// errorf records a difference. m.mu is held.
func (m *model) errorf(format string, args ...any) {
	m.errs = append(m.errs, fmt.Errorf(format, args...))
}

// check ends the test if there is a difference.
func (m *model) check(t *rapid.T) {
	m.mu.Lock()
	err := errors.Join(m.errs...)
	m.mu.Unlock()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// exit ends both hosts, which ends the waits. The second call does nothing.
func (m *model) exit() {
	for _, h := range m.hosts {
		must(h.lib.Exit())
	}
	m.waits.Wait()
	for _, h := range m.hosts {
		drain(h.lib)
	}
}

// finish completes all streams and queues, and compares.
func (m *model) finish(t *rapid.T) {
	for _, h := range m.hosts {
		m.take(h)
	}
	// Longer than TCP takes to give up a peer. Virtual time costs nothing.
	m.eventually(t, time.Hour, "queues do not end", m.drain)
	m.eventually(t, 5*time.Minute, "something is left after Close", func() bool {
		m.closeAll() // and the connections that were accepted since
		return m.waiting == 0 && !slices.ContainsFunc(m.hosts[:], func(h *modelHost) bool {
			return len(h.pending) > 0 || h.lib.Stats() != api.Stats{} || len(h.left()) > 0
		})
	})
	m.mu.Lock()
	for _, s := range m.streams {
		m.compare(s)
	}
	m.mu.Unlock()
	m.check(t)
}

// eventually waits for a condition. The test fails if it does not hold after limit. Each call of cond may
// start only one pop or accept of hundreds, so the pauses grow only while nothing completes.
func (m *model) eventually(t *rapid.T, limit time.Duration, what string, cond func() bool) {
	completions := 0
	for nap, end := time.Millisecond, time.Now().Add(limit); ; nap = min(2*nap, time.Second) {
		m.mu.Lock()
		done := cond()
		if m.completions > completions {
			completions, nap = m.completions, time.Millisecond
		}
		m.mu.Unlock()
		m.check(t)
		switch {
		case done:
			return
		case time.Now().After(end):
			t.Fatalf("%s: %s", what, m.left())
		}
		time.Sleep(nap)
	}
}

// left describes the streams and ops that have not ended.
func (m *model) left() (text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, h := range m.hosts {
		for _, o := range h.pending {
			text += fmt.Sprintf("\n%v: %v on QD %d, token %d", h.addr, o.op, o.qd, o.token)
			if o.end != nil {
				text += fmt.Sprintf(": %v; the other is %v, cut %v", o.end, o.end.s.ends[1-o.end.side], o.end.s.cut)
			}
		}
		text += fmt.Sprintf("\n%v: %+v", h.addr, h.lib.Stats())
		for _, c := range h.left() {
			text += fmt.Sprintf("\n%v: %+v", h.addr, c)
		}
	}
	return text
}
