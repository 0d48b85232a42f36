package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// A Link describes how a cable treats frames, in one direction or in both. The zero Link has a
// delay of 0.5 ms and no loss.
type Link struct {
	// Faults sets the delay, loss, bandwidth and queue size; see [wrap.Faults]. The zero Faults has
	// a delay of DefaultDelay. Any other value needs a Delay above zero, because cause and effect
	// would otherwise share a timestamp and have no order. If Dir is set, the faults apply only to
	// that direction, as seen from the host, and the other direction has just the delay.
	//
	// Loss bursts are counted in frames, regardless of the time between the frames.
	wrap.Faults

	// MTU is the size of the largest IP packet, in bytes. Larger packets are dropped. Zero means
	// 1500.
	MTU int
}

// Defaults of a Link.
const (
	DefaultDelay = 500 * time.Microsecond
	DefaultMTU   = 1500
)

func (l Link) withDefaults() Link {
	if l.Faults == (wrap.Faults{}) {
		l.Delay = DefaultDelay
	}
	if l.MTU == 0 {
		l.MTU = DefaultMTU
	}
	return l
}

// A Cable connects a host to a switch, or two switches. Each direction has its own faults and its
// own random source, so traffic in one direction does not affect the other. Whether a frame is
// dropped, delayed or corrupted is decided when the frame is sent.
//
// The "up" direction leads away from the host, or from the switch whose Trunk method created the
// cable. A [wrap.Rule] sees wrap.Tx for up and wrap.Rx for down.
type Cable struct {
	w     *World
	rules wrap.Rules
	up    linkDirection
	down  linkDirection
}

type linkDirection struct {
	cable     *Cable
	name      string // the name of the cable, and up or down
	dir       wrap.Dir
	base      Link           // set by the program
	added     []*wrap.Faults // added by Chaos
	link      *wrap.Link     // base with added
	firstRun  *wrap.Link     // draws the jitter of the first run while that is repeated; nil: no jitter is drawn
	rnd       *rand.Rand
	maxLen    int // of a frame, in bytes
	cut       bool
	decisions *decision.Direction
	to        frameReceiver
}

// A frameReceiver receives frames at the end of a cable.
type frameReceiver interface {
	receive(f frame)
}

// A frame is an Ethernet frame in transit. Its bytes do not change.
type frame struct {
	data   []byte
	from   *Host // the sender
	note   string
	number uint32 // among the frames that hosts have sent, from 1; copies keep it
}

// A frameArena allocates the memory of frames. It cuts them one after the other from a large chunk,
// which is cheaper than one allocation each. A chunk is freed when its last frame is.
type frameArena struct{ rest []byte }

const arenaChunk = 16 << 10

func (a *frameArena) alloc(n int) []byte {
	if n > len(a.rest) {
		a.rest = make([]byte, max(n, arenaChunk))
	}
	b := a.rest[:n:n]
	a.rest = a.rest[n:]
	return b
}

func (w *World) newCable(name string, l Link) *Cable {
	w.topology.cables++
	c := &Cable{w: w}
	for i, direction := range []*linkDirection{&c.up, &c.down} {
		direction.cable = c
		direction.name = name + []string{" up", " down"}[i]
		direction.decisions = w.decisions.Direction(direction.name)
		direction.dir = []wrap.Dir{wrap.Tx, wrap.Rx}[i]
		direction.rnd = rand.New(rand.NewPCG(w.seed, uint64(w.topology.cables)<<1|uint64(i)))
		direction.set(l)
	}
	return c
}

func (l *linkDirection) set(link Link) {
	l.base = link
	l.rebuild()
}

// rebuild makes the wrap.Link anew from base and added.
func (l *linkDirection) rebuild() {
	link := l.base.withDefaults()
	if link.Faults.Dir != wrap.Both && link.Faults.Dir != l.dir {
		link.Faults = wrap.Faults{Delay: link.Delay}
	}
	faults := withAdded(link.Faults, l.added)
	l.cable.w.loop.minDelay = max(0, min(l.cable.w.loop.minDelay, int64(faults.Delay-faults.Jitter)))
	l.link, l.firstRun = wrap.NewLink(faults, &l.cable.rules, l.dir), nil
	if l.decisions.DrawsJitter() {
		l.firstRun = wrap.NewLink(faults, &l.cable.rules, l.dir)
	}
	l.maxLen = hal.EthernetHeaderLen + link.MTU
}

func (l Link) check() error {
	if l.Delay < 0 {
		return fmt.Errorf("sim: a delay of %v: it must not be negative", l.Delay)
	}
	if l.Delay == 0 && l.Faults != (wrap.Faults{}) {
		return fmt.Errorf("sim: a link needs a Delay, for example sim.DefaultDelay (%v)", DefaultDelay)
	}
	if err := l.Faults.Check(); err != nil {
		return fmt.Errorf("sim: a link with %w", err)
	}
	if l.MTU < 0 || l.MTU > 0 && l.MTU < 68 {
		return fmt.Errorf("sim: an MTU of %d: must be at least 68", l.MTU)
	}
	return nil
}

// Set configures both directions. Frames in flight keep their arrival time, so a frame sent over
// the new link may overtake them. Set panics if the link is invalid.
func (c *Cable) Set(l Link) { c.set(c.name(), l, &c.up, &c.down) }

// SetUp is like [Cable.Set], but configures only the direction from the host to the switch.
func (c *Cable) SetUp(l Link) { c.set(c.up.name, l, &c.up) }

// SetDown is like [Cable.Set], but configures only the direction from the switch to the host.
func (c *Cable) SetDown(l Link) { c.set(c.down.name, l, &c.down) }

func (c *Cable) set(name string, l Link, directions ...*linkDirection) {
	must(l.check())
	c.w.loop.doAs("set "+name, func() {
		c.w.recordAction("set %s to %s", name, l.text())
		for _, direction := range directions {
			direction.set(l)
		}
	})
}

// Cut cuts the cable. All frames sent over it are dropped until [Cable.Mend] is called.
func (c *Cable) Cut() { c.cut("cut", true) }

// Mend undoes Cut.
func (c *Cable) Mend() { c.cut("mend", false) }

func (c *Cable) cut(verb string, cut bool) {
	c.w.loop.doAs(verb+" "+c.name(), func() {
		c.w.recordAction("%s %s", verb, c.name())
		c.up.cut, c.down.cut = cut, cut
	})
}

// name returns the name that both directions have in theirs.
func (c *Cable) name() string { return strings.TrimSuffix(c.up.name, " up") }

// Add installs a rule that runs before the link's faults, and returns a function that removes the
// rule. The rule is called for each frame in both directions, unless the MTU, a cut or a partition
// has dropped the frame, or an earlier rule has decided its fate. The rule runs inside the event
// loop: it may call the World's Now, Stats, At and Logf methods, but no other method of a World or
// a Host.
func (c *Cable) Add(r wrap.Rule) (remove func()) {
	w := c.w
	asked := func(packet []byte, dir wrap.Dir, now time.Time, rnd *rand.Rand) wrap.Verdict {
		w.loop.inRule.Store(true)
		defer w.loop.inRule.Store(false)
		return r(packet, dir, now, rnd)
	}
	var out func()
	w.loop.do(func() {
		w.loop.minDelay = 0 // the rule may choose any delay, and read the time
		out = c.rules.Add(asked)
	})
	return func() { w.loop.do(out) }
}

// send puts a frame on the cable. It returns a comment for the capture: why the frame was lost, or
// how it was changed; "" if neither. If partitioned is true, a partition separates the frame's
// sender from the host at the end.
func (l *linkDirection) send(f frame, partitioned bool) (note string) {
	w := l.cable.w
	if len(f.data) > l.maxLen {
		l.decisions.Skip()
		return w.countLoss("mtu")
	}
	fate, lost := l.decide(f, partitioned)
	if lost != "" {
		return w.countLoss(lost)
	}
	if fate.Flip != 0 {
		f.data = append([]byte(nil), f.data...)
		fate.Corrupt(f.data)
		note = fmt.Sprintf("bit %d flipped", fate.Flip)
		f.note = note
	}
	if fate.Late {
		note = joinNotes(note, "held back")
	}
	// At least 1 ns, because a rule may have chosen a delay of 0.
	at := max(w.loop.ns(fate.At), w.loop.now+1)
	copies := 1
	if fate.Twice {
		copies = 2
		note = joinNotes(note, "twice")
	}
	for range copies {
		w.loop.scheduleArrival(at, f, l.to)
	}
	return note
}

func joinNotes(a, b string) string {
	if a == "" {
		return b
	}
	return a + ", " + b
}

// must panics if the caller's program has made a mistake.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
