package loop

import (
	"math/rand/v2"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The mailbox keeps the order of its tasks, with any number of tasks between two calls of
// take. It keeps no reference to a task that was taken.
func TestMailbox(t *testing.T) {
	var m mailbox
	rnd := rand.New(rand.NewPCG(1, 2))
	var posted, taken uint64
	for range testenv.Size(200, 1000, 1000) {
		for range rnd.IntN(200) {
			op := new(api.Op)
			op.Seq = posted
			posted++
			m.add(Task{Op: op})
		}
		for _, got := range m.take(rnd.IntN(200)) {
			if got.Op.Seq != taken {
				t.Fatalf("task %d was taken instead of %d", got.Op.Seq, taken)
			}
			taken++
		}
		if n := m.count.Load(); n != int64(posted-taken) {
			t.Fatalf("%d tasks are left of %d", n, posted-taken)
		}
	}
	for len(m.take(MaxTasks)) > 0 {
	}
	for i, left := range m.tasks[:cap(m.tasks)] {
		if left.Op != nil {
			t.Fatalf("task %d of %d is kept", i, cap(m.tasks))
		}
	}
}

// take does not move the rest of a long mailbox each time, which would take quadratic time.
func TestMailboxOfMany(t *testing.T) {
	var m mailbox
	const count = 100 * MaxTasks
	for range count {
		m.add(Task{})
	}
	taken, moved := 0, 0
	for m.count.Load() > 0 {
		taken += len(m.take(MaxTasks))
		if m.taken == 0 {
			moved += len(m.tasks)
		}
	}
	if taken != count || moved > count {
		t.Errorf("of %d tasks, %d were taken and %d were moved", count, taken, moved)
	}
}
