package inline

import (
	"bytes"
	"runtime"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// echoed checks that a request has ended without an error, and that the same bytes came back.
func (c *conn) echoed(t *testing.T, data []byte) {
	t.Helper()
	if c.err != nil || !c.eof {
		t.Errorf("after %d of %d bytes: end of stream %v, error %v", c.in.Len(), len(data), c.eof, c.err)
	} else if !bytes.Equal(c.in.Bytes(), data) {
		t.Errorf("%d bytes came back for %d, and not the same", c.in.Len(), len(data))
	}
}

// exchange sends size bytes to an echo server and checks what comes back.
func exchange(t *testing.T, w *world, size int) {
	t.Helper()
	listen(t, w.hosts[1], 80, echo)
	data := randomBytes(size, 1)
	c := request(t, w.hosts[0], 80, data)
	w.finish()
	c.echoed(t, data)
}

func TestTransfer(t *testing.T) {
	forEachForm(t, func(t *testing.T, form form) {
		for name, loss := range map[string]float64{"clean": 0, "2 % loss": 0.02} {
			t.Run(name, func(t *testing.T) {
				w := newWorld(t, form, 1, loss)
				defer w.close()
				exchange(t, w, testenv.Size(256<<10, 1<<20, 1<<20))
				if n := w.hosts[0].st.Stats().TCP.Retransmits.Value(); (n > 0) != (loss > 0) {
					t.Errorf("%d retransmissions", n)
				}
			})
		}
	})
}

// A Processor may be used by different goroutines, one at a time, like a host's turn.
func TestTurnsOfManyGoroutines(t *testing.T) {
	forEachForm(t, func(t *testing.T, form form) {
		w := newWorld(t, form, 1, 0.01)
		defer w.close()
		listen(t, w.hosts[1], 80, echo)
		data := randomBytes(testenv.Size(256<<10, 1<<20, 1<<20), 1)
		c := request(t, w.hosts[0], 80, data)
		var turn sync.Mutex
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for more := true; more; runtime.Gosched() {
					turn.Lock()
					more = w.step()
					turn.Unlock()
				}
			})
		}
		all.Wait()
		c.echoed(t, data)
	})
}

// Hosts can be closed during a transfer, at any moment. TestMain checks that no goroutine is left.
func TestCloseInFlight(t *testing.T) {
	testenv.FullOnly(t, "a transfer cut off at many moments")
	forEachForm(t, func(t *testing.T, form form) {
		for i := range 50 {
			w := newWorld(t, form, int64(i), 0)
			listen(t, w.hosts[1], 80, echo)
			c := request(t, w.hosts[0], 80, randomBytes(1<<20, 1))
			for range 10 + 9*i {
				w.step()
			}
			if c.eof || c.in.Len() == 1<<20 {
				t.Fatalf("after %d steps the transfer is through: nothing is in flight", 10+9*i)
			}
			w.close()
		}
	})
}

// TestChurn ends connections in every possible way.
func TestChurn(t *testing.T) {
	forEachForm(t, func(t *testing.T, form form) {
		for _, procs := range []int{2, 1}[:testenv.Size(1, testenv.FullSize(1, 2), 2)] {
			withProcs(t, procs, func(t *testing.T) {
				c := &churn{t: t, w: newWorld(t, form, 1, 0)}
				defer c.w.close()
				c.run()
			})
		}
	})
}
