package hal

import (
	"reflect"
	"runtime"
	"testing"
	"time"
)

// eagerRx is an eagerLooker that always asks for a pause of a microsecond.
type eagerRx struct {
	isEager    bool
	emptySince time.Time
	readyAt    int           // the first Look that finds a packet
	lookTime   time.Duration // how long each Look takes at least

	looks, pauses int // the sleeper calls EmptySince once for each pause that it takes or skips
}

func (r *eagerRx) Look() (bool, time.Duration) {
	time.Sleep(r.lookTime)
	r.looks++
	return r.looks == r.readyAt, time.Microsecond
}

func (r *eagerRx) IsEager() bool { return r.isEager }

func (r *eagerRx) EmptySince() time.Time {
	r.pauses++
	return r.emptySince
}

func newEagerSleeper(t *testing.T, gap time.Duration, queues ...Looker) lookerSleeper {
	sleeper, err := newSleeperWithoutFDs(waitSet{lookers: queues, moderation: moderation{gap: gap}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sleeper.Close() })
	s := sleeper.(lookerSleeper)
	s.cpu = allowedCPU()
	s.takeToken() // the first Wait would return at once
	return s
}

func TestOnlyTrafficOnAFreeCPUSkipsPauses(t *testing.T) {
	now := time.Now()
	recent, old := now.Add(-eagerTime+1), now.Add(-eagerTime)
	for _, test := range []struct {
		name     string
		rx       eagerRx
		gap      time.Duration
		hasQuota bool
		skips    bool
	}{
		{name: "traffic", rx: eagerRx{isEager: true, emptySince: recent}, skips: true},
		{name: "idle", rx: eagerRx{isEager: true, emptySince: old}},
		{name: "not eager", rx: eagerRx{emptySince: recent}},
		{name: "moderated", rx: eagerRx{isEager: true, emptySince: recent}, gap: time.Microsecond},
		{name: "under a quota", rx: eagerRx{isEager: true, emptySince: recent}, hasQuota: true},
	} {
		s := newEagerSleeper(t, test.gap, &eagerRx{isEager: true, emptySince: old}, &test.rx)
		s.cpu.isAllowed.Store(!test.hasQuota)
		if got := s.skipsPause(now); got != test.skips {
			t.Errorf("%s: the sleeper skips the pause: %v", test.name, got)
		}
	}
}

func TestWaitPollsInsteadOfPausing(t *testing.T) {
	rx := &eagerRx{isEager: true, emptySince: time.Now().Add(time.Hour), readyAt: 1 + spinPolls, lookTime: minLoss}
	s := newEagerSleeper(t, 0, rx)
	if err := s.Wait(time.Time{}); err != nil {
		t.Fatal(err)
	}
	if rx.pauses != 1 {
		t.Errorf("%d looks took %d rounds, want 1", rx.looks, rx.pauses)
	}
	if s.cpu.offerAt.IsZero() {
		t.Error("the sleeper has not offered its CPU")
	}
	if s.cpu.lost == 0 {
		t.Error("the sleeper has not recorded the round")
	}
}

func TestModerationLengthensPauses(t *testing.T) {
	const gap = 50 * time.Microsecond
	if _, pause := newEagerSleeper(t, gap, new(eagerRx)).poll(); pause != gap {
		t.Errorf("the pause is %v, want %v", pause, gap)
	}
}

// The goroutines that the caller has woken wait on its P, so a Wait gives that up once, although
// enough Ps are free.
func TestOnlyTheFirstYieldGivesUpTheP(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16))
	s := newEagerSleeper(t, 0, &eagerRx{isEager: true, emptySince: time.Now().Add(time.Hour), readyAt: 3 * spinPolls})
	if err := s.Wait(time.Time{}); err != nil {
		t.Fatal(err)
	}
	if yields := reflect.ValueOf(s.poller).Elem().FieldByName("yields").Uint(); yields != 1 {
		t.Errorf("the sleeper has given up its P %d times, want 1", yields)
	}
}
