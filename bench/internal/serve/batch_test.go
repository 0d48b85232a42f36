package serve

import (
	"errors"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

// The other stacks' servers do not share their port either, and a shared port is slower.
func TestBatchesDoNotShareTheUDPPort(t *testing.T) {
	h, err := Open("loopback:"+t.Name(), "10.0.0.1/24", "1")
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	b := batcher{lib: h.LibOS(), subs: make([]api.Submission, 0, 2*batchSize)}
	if err := b.open(); err != nil {
		t.Fatal(err)
	}
	if _, err := newDatagramEcho(h.LibOS(), true); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a second socket: got %v, want EADDRINUSE", err)
	}
}
