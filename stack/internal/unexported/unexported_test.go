package unexported

import "testing"

// These stand for gVisor's types.
type (
	endpoint struct {
		_     uintptr
		snd   *senderState
		count int32
	}
	senderState struct {
		_   [3]uintptr
		rto int64
	}
)

func TestFind(t *testing.T) {
	e := endpoint{snd: &senderState{rto: 7}, count: 1}
	if f, err := Find[endpoint, int64]("snd", "rto"); err != nil || f.Of(&e) != &e.snd.rto {
		t.Errorf("%v, %v", f, err)
	}
	for _, names := range [][]string{{"sender"}, {"count"}, {"snd", "maxRTO"}, {"snd", "rto", "value"}} {
		if f, err := Find[endpoint, int64](names...); err == nil {
			t.Errorf("%v is found at %v", names, f)
		}
	}
}
