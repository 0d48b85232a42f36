package fifo

import (
	"slices"
	"testing"
)

func TestPushZeroClearsWhatResetHasLeft(t *testing.T) {
	var q Queue[int]
	q.PushAll([]int{1, 2, 3})
	q.Drop(1)
	if *q.First() != 2 {
		t.Errorf("the first of %v is %d", q.Items(), *q.First())
	}
	q.Reset()
	want := make([]int, q.Cap()+1)
	for i := range want {
		want[i] = 10 + i
		*q.PushZero() += want[i]
	}
	if !slices.Equal(q.Items(), want) {
		t.Errorf("got %v, want %v", q.Items(), want)
	}
}

func TestSteadyLoadKeepsOrderAndMemory(t *testing.T) {
	var q Queue[int]
	for i := 1; i <= 10000; i++ {
		q.Push(i)
		if q.Len() > 100 {
			q.Drop(1 + i%7)
		}
		if items := q.Items(); items[0] != i+1-len(items) || !slices.IsSorted(items) {
			t.Fatalf("after %d pushes the items are %v", i, items)
		}
	}
	if q.Cap() > 400 {
		t.Errorf("100 items take the memory of %d", q.Cap())
	}
	q.Truncate(0)
	if slices.Max(q.all[:q.Cap()]) != 0 {
		t.Error("a removed item is still referenced")
	}
}
