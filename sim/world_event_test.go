package sim

import (
	"slices"
	"testing"
	"time"
)

// The heap returns events in order, also if some were moved and removed.
func TestEvents(t *testing.T) {
	rnd := New(1).Rand("events")
	var q events
	var all []*event
	for i := range 2000 {
		switch {
		case i%5 < 3 || len(all) == 0:
			e := q.add(rnd.Int64N(50), class(rnd.IntN(4)), rnd.IntN(3), nil)
			all = append(all, e)
		case i%5 == 3:
			q.move(all[rnd.IntN(len(all))], rnd.Int64N(50))
		default:
			at := rnd.IntN(len(all))
			if !q.remove(all[at]) || q.remove(all[at]) {
				t.Fatal("an event can be taken out once")
			}
			all = slices.Delete(all, at, at+1)
		}
	}
	slices.SortFunc(all, func(a, b *event) int {
		if a.before(b) {
			return -1
		}
		return 1
	})
	for i, want := range all {
		if when, ok := q.next(0); !ok || when != want.when {
			t.Fatalf("event %d is at %d, want %d", i, when, want.when)
		}
		if q.take(want.when-1) != nil {
			t.Fatalf("event %d came too early", i)
		}
		if got := q.take(want.when); got != want || got.index >= 0 {
			t.Fatalf("event %d is %+v, want %+v", i, got, want)
		}
	}
	if _, ok := q.next(0); ok {
		t.Error("too many decisions")
	}
}

// The event loop forwards frames later than they reach a switch. They are treated as the network was at
// their arrival.
func TestCutBehindSwitch(t *testing.T) {
	Test(t, func(w *World) {
		a, b := w.Host("a"), w.Host("b")
		echo(w, b)
		p := probe(w, a, "b:7")
		p.ask(1) // a resolves the link address
		for after, arrives := range map[time.Duration]bool{DefaultDelay - 100*time.Microsecond: false, DefaultDelay + 100*time.Microsecond: true} {
			go func() {
				time.Sleep(after)
				b.Cable(0).Cut()
				time.Sleep(200 * time.Microsecond)
				b.Cable(0).Mend()
			}()
			if answered := p.ask(1) > 0; answered != arrives {
				w.T.Errorf("cut %v after a frame was sent: answered %v", after, answered)
			}
		}
	})
}

// The longest duration does not overflow into the past.
func TestActionThatNeverComes(t *testing.T) {
	Test(t, func(w *World) {
		time.Sleep(time.Second)
		w.At(forever, func() { w.T.Error("it has come") })
		time.Sleep(time.Hour)
	})
}
