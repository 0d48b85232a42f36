package stack

import (
	"context"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// Each case returns a wait, and a function that ends the wait during its third poll.
func TestSpinEndsWithItsWait(t *testing.T) {
	done := make([]api.Completion, 1)
	popMemory := func(p polledPair) (pop api.Token, push func()) {
		qd, err := p.server.MemoryQueue(api.MemoryLimit{})
		p.must(err)
		return p.token(p.server.Pop(qd)), func() { p.token(p.server.Push(qd, api.SGAOf([]byte("abc")))) }
	}
	for name, prepare := range map[string]func(polledPair) (wait, end func()){
		"Wait": func(p polledPair) (wait, end func()) {
			pop, push := popMemory(p)
			return func() { p.server.Wait(p.Context(), pop) }, push
		},
		"WaitNext": func(p polledPair) (wait, end func()) {
			_, push := popMemory(p)
			return func() { p.server.WaitNext(p.Context(), done) }, push
		},
		"context": func(p polledPair) (wait, end func()) {
			ctx, cancel := context.WithCancel(p.Context())
			return func() { p.server.WaitNext(ctx, done) }, cancel
		},
		"interrupt": func(p polledPair) (wait, end func()) {
			return func() { p.server.WaitNext(p.Context(), done) }, friend.Of(p.server.Net()).Interrupt
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPolledPair(t)
			wait, end := prepare(p)
			p.dev.looksLeft, p.dev.then = 3, end
			wait()
			if late := -p.dev.looksLeft; late != 0 {
				t.Errorf("the device was polled %d more times", late)
			}
		})
	}
}

// An interrupt may stand for a result that has arrived after the loop's own turn, so only a call
// that has found no results may use it up.
func TestWaitNextOrKeepsAndObeysInterrupts(t *testing.T) {
	lib := friend.Of(newPolledPair(t).server.Net())
	for i, step := range []struct {
		finds    bool
		attempts int
	}{{true, 1}, {false, 0}, {false, 1}} {
		attempts := 0
		_, err := lib.WaitNextOr(make([]api.Completion, 1), func(attempt int) (found, again bool) {
			attempts++
			lib.Interrupt()
			return step.finds, attempt < 10
		})
		if err != nil || attempts != step.attempts {
			t.Errorf("call %d has made %d attempts, want %d: %v", i, attempts, step.attempts, err)
		}
	}
}

func TestAckOfARequestUpdatesTheAccount(t *testing.T) {
	p := newQuietPair(t)
	s, e := p.reconnect(), p.host.own
	p.push(p.server, p.far)
	p.pop(p.client, p.near)
	pop := p.token(p.server.Pop(p.far))
	p.send("abc")
	p.turnUntil(func() bool { return !s.flow.HasReader() && !e.flows.HasPendingAcks() })
	p.mustPop(pop, "abc")
	p.loop.Do(func() {
		if held := e.memory.Total(); held != 0 {
			t.Errorf("an idle connection is charged %d bytes", held)
		}
	})
}

func TestTurnPollsOnlyWithoutOtherWork(t *testing.T) {
	p := newPolledPair(t)
	e := p.host.own
	for _, test := range []struct {
		why   loop.Reason
		work  loop.Work
		polls int64
	}{
		{loop.BeforeWait, 0, turnPolls},
		{loop.BeforeWait, loop.DeferredAcks, 1},
		{loop.AfterSleep, 0, 1},
	} {
		p.loop.Do(func() {
			defer e.clock.Unfreeze()
			for isEmpty := false; !isEmpty; { // the client may have sent a frame
				e.RunTurn(loop.AfterSleep)
				if !p.loop.MayPoll() {
					continue
				}
				p.loop.Request(test.work)
				p.dev.bursts.Store(0)
				e.receivePackets(test.why, e.clock.Freeze())
				isEmpty = e.links[0].bridge.LastReceived() == 0
			}
			if polls := p.dev.bursts.Load(); polls != test.polls {
				t.Errorf("%+v: the turn has polled %d times", test, polls)
			}
		})
	}
}

// receiveRequest lets the client send so many segments, and then receives as a caller that is about
// to wait. It reports whether exactly those segments have arrived. The lock must be held.
func (p polledPair) receiveRequest(segments int) bool {
	e := p.host.own
	defer e.clock.Unfreeze()
	e.RunTurn(loop.AfterSleep) // empties the device
	before := e.flows.PacketsIn()
	for range segments {
		p.send("abc")
	}
	e.receivePackets(loop.BeforeWait, e.clock.Freeze())
	received := int(e.flows.PacketsIn() - before)
	return received == segments && e.links[0].bridge.LastReceived() == segments
}

func TestOnlyALoneSegmentCompletesItsReadAtOnce(t *testing.T) {
	for _, test := range []struct {
		segments, room int
		atOnce, atEnd  string
	}{
		{1, 8, "abc", "abc"},
		{1, 2, "ab", "ab"},
		{2, 8, "", "abcabc"},
	} {
		testenv.WaitUntil(t, "only the request arrives", func() (isExact bool) {
			p := newQuietPair(t)
			s := p.reconnect()
			r := &callersRead{memory: make([]byte, test.room)}
			p.loop.Do(func() {
				defer s.conn.endReader()
				s.beginRead(r)
				isExact = p.receiveRequest(test.segments)
				if !isExact {
					return
				}
				atOnce := string(r.memory[:r.n])
				s.e.flows.CompleteReads(1)
				if atEnd := string(r.memory[:r.n]); atOnce != test.atOnce || atEnd != test.atEnd {
					t.Errorf("%+v: the read had %q at once, and %q at the end", test, atOnce, atEnd)
				}
			})
			return isExact
		})
	}
}

func TestLoneFramesAreReleasedLater(t *testing.T) {
	const maxSpent = 8
	for name, test := range map[string]struct {
		loans int64
		next  func(polledPair, *bridge.Bridge)
	}{
		"a full batch": {maxSpent, func(_ polledPair, br *bridge.Bridge) { br.Receive(0, true) }},
		"a wake-up":    {1, func(_ polledPair, br *bridge.Bridge) { br.Receive(0, false) }},
		"a discard":    {1, func(_ polledPair, br *bridge.Bridge) { br.DiscardReceived(dropClosed) }},
		"a burst": {1, func(p polledPair, br *bridge.Bridge) {
			testenv.WaitUntil(t, "two frames arrive together", func() bool {
				p.send("abc")
				p.send("abc")
				p.host.own.RunTurn(loop.BeforeWait)
				p.host.own.clock.Unfreeze()
				return br.LastReceived() > 1
			})
		}},
	} {
		p := newPolledPair(t)
		e := p.host.own
		p.loop.Do(func() {
			testenv.WaitUntil(t, "the frames stay on loan", func() bool {
				p.send("abc")
				e.RunTurn(loop.BeforeWait)
				e.clock.Unfreeze()
				return p.dev.loans.Load() == test.loans
			})
			test.next(p, e.links[0].bridge)
			if n := p.dev.loans.Load(); n != 0 {
				t.Errorf("%d frames are on loan after %s", n, name)
			}
		})
	}
}
