package blocking

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
)

// TestTxOwnFrames: the driver gets the bytes of a frame from Alloc. With memory from elsewhere
// Tx panics, as that of the other queues does.
func TestTxOwnFrames(t *testing.T) {
	for _, test := range []struct {
		name  string
		data  func(f *hal.Frame) []byte
		panic bool
	}{
		{"as allocated", func(f *hal.Frame) []byte { return f.Data }, false},
		{"a header before it", func(f *hal.Frame) []byte { f.Prepend(devqueue.Headroom); return f.Data }, false},
		{"shortened", func(f *hal.Frame) []byte { return f.Data[5:40] }, false},
		{"other memory", func(*hal.Frame) []byte { return make([]byte, 60) }, true},
		{"a larger buffer", func(*hal.Frame) []byte { return make([]byte, 60, 9000) }, true},
		{"a copy", func(f *hal.Frame) []byte { return slices.Clone(f.Data[:cap(f.Data)])[:60] }, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			q := newTxQueue(Config{Name: "test0", MaxFrame: 1514, Room: 4})
			fs := make([]hal.Frame, 1)
			if n, err := q.Alloc(fs, 60); n != 1 || err != nil {
				t.Fatal(n, err)
			}
			fs[0].Data = test.data(&fs[0])
			copy(fs[0].Data, "the bytes to send")
			defer func() {
				if r := recover(); (r != nil) != test.panic {
					t.Errorf("panic: %v, want one: %v", r, test.panic)
				}
			}()
			if n, err := q.Tx(fs); n != 1 || err != nil {
				t.Fatal(n, err)
			}
			if len(q.Full) != 1 {
				t.Fatal("the frame was dropped")
			}
			if got := q.Packet(<-q.Full, 0, 0); !strings.HasPrefix(string(got), "the bytes to send") {
				t.Errorf("the driver sends %q", got)
			}
		})
	}
}
