package loop

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

func TestPollingCallerYieldsOnceInATimeSlice(t *testing.T) {
	polled, inMemory := &earlyReceive{looker: struct{ hal.Looker }{}}, new(earlyReceive)
	for r, want := range map[*earlyReceive]int{polled: 10, inMemory: 0} {
		yields := 0
		for ms := range int64(80) {
			if r.takeYield(ms * int64(time.Millisecond)) {
				yields++
			}
		}
		if yields != want {
			t.Errorf("%d yields in 80 ms, want %d", yields, want)
		}
	}
}
