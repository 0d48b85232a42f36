package timers

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestQueueIsASortedList(t *testing.T) {
	for _, deadlines := range []int64{1, 3, 100} { // 100 exceed the tails, so equal deadlines get several lists
		var q queue
		var model []*Timer
		all, dice := make([]Timer, 300), rand.New(rand.NewPCG(1, 2))
		for step := range uint64(20000) {
			timer, action := &all[dice.IntN(len(all))], dice.IntN(10)
			if action == 0 && len(model) > 0 {
				timer = model[0]
			}
			model = slices.DeleteFunc(model, func(o *Timer) bool { return o == timer })
			if action < 2 {
				q.remove(timer)
			} else {
				seq := step
				if action == 2 && timer.isArmed {
					seq = timer.seq // as for a TIME-WAIT that ends early
				}
				q.set(timer, dice.Int64N(deadlines), seq)
				i, _ := slices.BinarySearchFunc(model, timer, func(a, b *Timer) int {
					return cmp.Or(cmp.Compare(a.when, b.when), cmp.Compare(a.seq, b.seq))
				})
				model = slices.Insert(model, i, timer)
			}
			if len(model) > 0 && (q.first() != model[0] || q.deadline() != model[0].when) {
				t.Fatalf("%d deadlines, step %d: the first timer is %+v, want %+v", deadlines, step, q.first(), model[0])
			}
		}
		q.clear()
		if q.first() != nil || slices.ContainsFunc(model, func(o *Timer) bool { return o.isArmed }) {
			t.Errorf("%d deadlines: a timer is left after clear", deadlines)
		}
	}
}

func TestEqualDeadlinesShareAnEntryOfTheHeap(t *testing.T) {
	var q queue
	for i := range 1000 {
		q.set(new(Timer), int64(i%2)<<25, uint64(i))
	}
	if len(q.heap) != 2 {
		t.Errorf("the heap has %d entries for two deadlines", len(q.heap))
	}
}
