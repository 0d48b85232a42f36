package loop

import (
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

func TestPollingCallerYieldsOnceInATimeSlice(t *testing.T) {
	polled, inMemory := &Loop{Mode: Mode{Looker: struct{ hal.Looker }{}}}, new(Loop)
	for l, want := range map[*Loop]int{polled: 10, inMemory: 0} {
		yields := 0
		for ms := range int64(80) {
			if l.takeYield(ms * int64(time.Millisecond)) {
				yields++
			}
		}
		if yields != want {
			t.Errorf("%d yields in 80 ms, want %d", yields, want)
		}
	}
}

// A program whose responses come late would otherwise run a useless turn before each wait.
func TestReceiveFirstBacksOff(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ReceivesFirst = true
		r.Lock()
		defer r.Unlock()
		var turns []int
		for read := range 20 {
			r.onTurn = func() { turns = append(turns, read) }
			r.ReceiveFirst(false)
		}
		r.onTurn = nil
		if want := []int{0, 3, 8, 17}; !slices.Equal(turns, want) {
			r.t.Errorf("the reads %v have run a turn, want %v", turns, want)
		}
	})
}
