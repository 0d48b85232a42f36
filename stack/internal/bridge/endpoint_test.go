package bridge

import "testing"

// gVisor calls Close when the interface is removed. The owner's action may be nil.
func TestCloseActionRunsOnce(t *testing.T) {
	br, runs := newBridge(t, Options{}), 0
	br.SetOnCloseAction(nil)
	br.Close()
	br.SetOnCloseAction(func() { runs++ })
	br.Close()
	br.Close()
	if runs != 1 {
		t.Errorf("the action has run %d times", runs)
	}
}
