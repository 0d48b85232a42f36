// Package together has tests whose results depend on the other tests of their process.
package together

import (
	"os/exec"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var isReady bool

func TestPrepares(t *testing.T) { isReady = true }

func TestStartsAProgram(t *testing.T) { exec.Command("true").Run() }

func TestHasABubble(t *testing.T) { synctest.Test(t, func(*testing.T) {}) }

func TestSkipsInABubble(t *testing.T) { synctest.Test(t, func(t *testing.T) { t.Skip("not today") }) }

func TestNeedsTheFirst(t *testing.T) {
	if !isReady {
		t.Error("nothing is prepared")
	}
}

var user atomic.Value

func actAs(t *testing.T, name string) {
	t.Parallel()
	user.Store(name)
	time.Sleep(time.Second)
	if user.Load() != name {
		t.Error("the user has changed")
	}
}

func TestAsAlice(t *testing.T) { actAs(t, "Alice") }

func TestAsBob(t *testing.T) { actAs(t, "Bob") }
