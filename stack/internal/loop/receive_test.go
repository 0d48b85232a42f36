package loop

import (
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
