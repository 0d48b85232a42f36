package serve

import (
	"io"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// A hesitant queue takes frames only at every second call.
type hesitant struct {
	hal.TxQueue
	calls, sent int
}

func (q *hesitant) Tx(fs []hal.Frame) (int, error) {
	if q.calls++; q.calls%2 == 1 {
		return 0, nil
	}
	q.sent += len(fs)
	return q.TxQueue.Tx(fs)
}

// Nothing repeats a bare frame, so one that is lost would stop the measurement.
func TestBareWaitsForRoom(t *testing.T) {
	b, err := OpenBare("loopback:" + t.Name())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	q := &hesitant{TxQueue: b.tx}
	b.tx = q
	if _, err := io.WriteString(b, "echo"); err != nil || q.sent != 1 {
		t.Errorf("Write has sent %d frames, and returned %v", q.sent, err)
	}
}
