package overload

import (
	"testing"
	"time"
)

const (
	µs = int64(time.Microsecond)
	ms = int64(time.Millisecond)
)

// Turns that leave frames.
var (
	junk     = Turn{Frames: 64, LeftFrames: true, Lossy: true}
	requests = Turn{Frames: 64, Served: 64, LeftFrames: true, Lossy: true, Requests: true}
	mixed    = Turn{Frames: 64, Served: 1, LeftFrames: true, Lossy: true, Requests: true}
)

// run runs n equal turns, of which each begins pause after the last, and returns the last result.
// The core always waits if it is told to.
func (p *Policy) run(n int, pause int64, t Turn) (next Next) {
	for range n {
		p.Begin(p.now+pause, false)
		next = p.End(t)
		if next != Done && next != Receive {
			p.Waits()
		}
	}
	return next
}

func TestNext(t *testing.T) {
	flood := func(p *Policy) { p.run(20, µs, junk) }
	for _, c := range []struct {
		name    string
		history func(*Policy)
		turn    Turn
		want    Next
	}{
		{"nothing is left", nil, Turn{Frames: 5, Unread: true, Requests: true}, Done},
		{"only SYNs are left", nil, Turn{LeftSYNs: true}, Wait},
		{"a burst", func(p *Policy) { p.run(15, µs, junk) }, junk, Receive},
		{"a flood", func(p *Policy) { p.run(16, µs, junk) }, junk, Wait},
		{"a flood from a sender that can be slowed down", flood, Turn{Frames: 64, LeftFrames: true}, Receive},
		{"a flood with slow turns", func(p *Policy) { p.run(16, 2*ms, junk) }, junk, Wait},
		{"a burst after an empty device", func(p *Policy) { flood(p); p.run(1, µs, Turn{}) }, junk, Receive},
		{"a burst after a slow response", func(p *Policy) { flood(p); p.run(1, 2*ms, junk) }, junk, Receive},
		{"handshakes among requests", func(p *Policy) { p.run(1000, µs, Turn{Frames: 60, Served: 48, LeftFrames: true}) }, junk, Receive},
		{"unread datagrams", nil, Turn{LeftFrames: true, Unread: true, Bulk: true}, WaitForReaders},
		{"a bulk transfer", nil, Turn{LeftFrames: true, Bulk: true, Requests: true}, Wait},
		{"requests", func(p *Policy) { p.run(100, ms, requests) }, requests, ReadAhead},
		{"requests for a slow program", func(p *Policy) { p.run(2, ms+1, requests) }, requests, Receive},
		{"requests at the beginning of a flood", func(p *Policy) { p.run(13, µs, mixed) }, mixed, Receive},
		{"requests that interrupt a flood", flood, requests, Receive},
		{"requests after reading ahead has emptied the device", func(p *Policy) { p.run(12, µs, mixed); p.Emptied() }, mixed, ReadAhead},
	} {
		var p Policy
		if c.history != nil {
			c.history(&p)
		}
		if got := p.run(1, µs, c.turn); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestFramesKeepWaitingOnlyForAMoment(t *testing.T) {
	var p Policy
	if p.MayKeepWaiting(0) {
		t.Error("frames wait although none was left")
	}
	p.run(1, ms, requests)
	if early, late := p.MayKeepWaiting(ms+499*µs), p.MayKeepWaiting(ms+500*µs); !early || late {
		t.Errorf("frames wait after 499 µs: %v; after 500 µs: %v", early, late)
	}
}

func TestSYNQuota(t *testing.T) {
	for _, c := range []struct {
		name                            string
		leftSYNs, leftFrames, readsWait bool
		before                          Turn
		waiting                         int
		turnTime, programTime           int64
		want                            int
	}{
		{name: "an idle core", want: 32},
		{name: "frames wait", leftFrames: true, want: 4},
		{name: "a flood", before: Turn{SYNs: 32, Opened: 3}, waiting: 4097, want: 2},
		{name: "a weak flood", before: Turn{SYNs: 32}, waiting: 4096, want: 32},
		{name: "too many real clients", before: Turn{SYNs: 32, Opened: 8}, waiting: 30_000, want: 32},
		{name: "reads wait", readsWait: true, want: 4},
		{name: "a slow program", leftSYNs: true, readsWait: true, programTime: 10 * ms, want: 500},
		{name: "a slow program and a crowd", leftSYNs: true, waiting: 4097, programTime: 10 * ms, want: 128},
		{name: "a long pause and a crowd", leftSYNs: true, waiting: 4097, programTime: 20 * ms, want: 200},
		{name: "a pause of the process", leftSYNs: true, programTime: 1000 * ms, want: 2048},
		{name: "a slow device", leftSYNs: true, leftFrames: true, turnTime: 10 * ms, want: 4},
		{name: "a long sleep", programTime: 1000 * ms, want: 32},
	} {
		var p Policy
		p.run(1000, 0, c.before)
		p.run(1, ms, Turn{LeftSYNs: c.leftSYNs})
		if p.AwaitsPause() {
			p.Pause(ms + c.turnTime)
		}
		p.Begin(ms+c.turnTime+c.programTime, c.readsWait)
		if got := p.SYNQuota(c.leftFrames, c.waiting); got != c.want {
			t.Errorf("%s: the quota is %d, want %d", c.name, got, c.want)
		}
	}
}

func TestShortPausesEarnTheirFullShareOfSYNs(t *testing.T) {
	const pause = 110 * µs // five and a half SYNs
	var p Policy
	answered := 0
	for i := range int64(10) {
		p.Pause(i * pause)
		p.Begin((i+1)*pause, false)
		answered += p.SYNQuota(true, 100)
	}
	if answered != 55 {
		t.Errorf("ten pauses have earned %d SYNs, want 55", answered)
	}
}

func TestSYNsExpireOnlyInACrowd(t *testing.T) {
	var p Policy
	p.Begin(1000*ms, false)
	if p.HasExpired(0, 4096) || p.HasExpired(250*ms, 4097) || !p.HasExpired(249*ms, 4097) {
		t.Error("want that SYNs expire after 750 ms, and only if more than 4,096 wait")
	}
}
