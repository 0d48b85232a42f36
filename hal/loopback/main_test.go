package loopback

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// endpoint is a device with its first queue.
type endpoint struct {
	hal.Device
	rx hal.RxQueue
	tx hal.TxQueue
}

// send transmits one packet and reports whether it was taken.
func (d *endpoint) send(t testing.TB, p []byte) bool {
	t.Helper()
	fs := make([]hal.Frame, d.Info().MaxChain)
	n, err := d.tx.Alloc(fs, len(p))
	if err != nil {
		t.Fatal(err)
	}
	for i, rest := 0, p; i < n; i++ {
		rest = rest[copy(fs[i].Data, rest):]
	}
	sent, err := d.tx.Tx(fs[:n])
	if err != nil {
		t.Fatal(err)
	}
	d.tx.Release(fs[sent:n])
	return n > 0 && sent == n
}

func (d *endpoint) recv(t testing.TB) (ps [][]byte) {
	t.Helper()
	fs := make([]hal.Frame, max(64, d.Info().MaxChain))
	for {
		n, err := d.rx.Rx(fs)
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			return ps
		}
		for rest := fs[:n]; len(rest) > 0; {
			c := hal.ChainLen(rest)
			var p []byte
			for i := range c {
				p = append(p, rest[i].Data...)
			}
			ps = append(ps, p)
			rest = rest[c:]
		}
		d.rx.Release(fs[:n])
	}
}

func pair(t testing.TB, c Config) (a, b *endpoint) {
	t.Helper()
	w, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	return join(t, w, Config{}), join(t, w, Config{})
}
