package script

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Many waits in a row take linear time. Quadratic time would end the test.
func TestManyWaits(t *testing.T) {
	testenv.FullOnly(t, "a script of 400,000 lines")
	const n = 200_000
	src := strings.Repeat("+0 read(3, ..., 1) = 1\n", n) + strings.Repeat("+0 wait(3, ...) = 0\n", n)
	var done atomic.Bool
	go func() {
		defer done.Store(true)
		s, err := Parse("long.pkt", []byte(src))
		if err != nil || s.steps[n].call.waitsFor != 0 || s.steps[2*n-1].call.waitsFor != n-1 {
			t.Errorf("the waits are not for the calls in their order: %v", err)
		}
	}()
	testenv.WaitUntil(t, "the script is parsed", done.Load)
}
