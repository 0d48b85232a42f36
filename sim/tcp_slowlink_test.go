package sim

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
)

// connectOver returns both ends of a connection, and the cable of the dialing host, which has the faults.
func connectOver(w *World, f wrap.Faults) (out, in net.Conn, cable *Cable) {
	a, b := w.Host("a"), w.Host("b")
	a.Cable(0).Set(Link{Faults: f})
	ln := must1(b.Net().Listen("tcp", ":80"))
	defer ln.Close()
	out = must1(dial(a, "b:80"))
	return out, must1(ln.Accept()), a.Cable(0)
}

// countFrames counts the frames that pass a cable from now on, by their direction.
func countFrames(c *Cable) map[wrap.Dir]int {
	n := map[wrap.Dir]int{}
	c.Add(func(_ []byte, dir wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
		n[dir]++
		return wrap.Pass
	})
	return n
}

// The ACKs of a download fit an uplink with a 40th of its rate (RFC 9293, section 3.8.6.3).
func TestAcksFitAsymmetricLink(t *testing.T) {
	Test(t, func(w *World) {
		const size, dataFrame, ackFrame = 4 << 20, 1514, 66
		out, in, cable := connectOver(w, wrap.Faults{Delay: 20 * time.Millisecond, Rate: 10e6, Queue: 1000})
		frames := countFrames(cable)
		go out.Write(make([]byte, size))
		must1(io.ReadFull(in, make([]byte, size)))
		w.T.Logf("%d ACKs for %d segments", frames[wrap.Rx], frames[wrap.Tx])
		if 40*ackFrame*frames[wrap.Rx] > dataFrame*frames[wrap.Tx] {
			w.T.Error("the ACKs need more than a 40th of the rate")
		}
	})
}

// Bursts of short writes do not overflow a queue of 50 frames (RFC 5681, section 3.1).
func TestShortWritesAreMerged(t *testing.T) {
	Test(t, func(w *World) {
		const writes, size = 1000, 14
		out, in, cable := connectOver(w, wrap.Faults{Delay: 20 * time.Millisecond, Rate: 1e6, Queue: 50})
		frames := countFrames(cable)
		for burst := range 5 {
			start, before := time.Now(), frames[wrap.Tx]
			for range writes {
				must1(out.Write(make([]byte, size)))
			}
			must1(io.ReadFull(in, make([]byte, writes*size)))
			n, took := frames[wrap.Tx]-before, time.Since(start)
			w.T.Logf("burst %d: %d frames in %v", burst, n, took)
			if n > 50 || took > 200*time.Millisecond { // the bytes need 120 ms, and the first window 40 ms more
				w.T.Error("too many frames, or too slow")
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// A steady stream of short messages, a hundred in each round trip, does not wait for ACKs.
func TestShortMessagesKeepTheirLatency(t *testing.T) {
	Test(t, func(w *World) {
		const delay, messages = 50 * time.Millisecond, 1000
		out, in, _ := connectOver(w, wrap.Faults{Delay: delay})
		start := time.Now()
		go func() {
			for range messages {
				out.Write(make([]byte, 50))
				time.Sleep(time.Millisecond)
			}
		}()
		var worst time.Duration
		for i := range messages {
			must1(io.ReadFull(in, make([]byte, 50)))
			if i >= messages/4 {
				worst = max(worst, time.Since(start)-time.Duration(i)*time.Millisecond-delay)
			}
		}
		if worst > 2*delay/10 {
			w.T.Errorf("a message waited for %v, more than a tenth of the RTT", worst)
		}
	})
}

// A message behind a bulk stream does not wait for the whole write buffer. On Linux it takes 2.5 s over this link.
func TestUnsentBytesAreBounded(t *testing.T) {
	for _, c := range []struct {
		option      api.Option
		least, most time.Duration
	}{
		{api.UnsentLimit(0), 0, 2500 * time.Millisecond},
		{api.Congestion("bbr"), 0, 2500 * time.Millisecond},
		{api.UnsentLimit(8192), 0, 1200 * time.Millisecond},
		{api.WriteBuffer(1 << 20), 10 * time.Second, time.Minute},
	} {
		Test(t, func(w *World) {
			out, in, _ := connectOver(w, wrap.Faults{Delay: 20 * time.Millisecond, Rate: 500e3, Queue: 10})
			must(out.(api.OptionSetter).SetOption(c.option))
			start := time.Now()
			go func() {
				for m, err := make([]byte, 4096), error(nil); err == nil; _, err = out.Write(m) {
					binary.BigEndian.PutUint64(m, uint64(time.Since(start)))
				}
			}()
			age, n := time.Duration(0), 0
			for m := make([]byte, 4096); time.Since(start) < 25*time.Second; {
				n += must1(io.ReadFull(in, m))
				age = max(age, time.Since(start)-time.Duration(binary.BigEndian.Uint64(m)))
			}
			rate := 8 * float64(n) / time.Since(start).Seconds()
			w.T.Logf("%T(%[1]v): a message took %v at %.0f bit/s", c.option, age, rate)
			if age < c.least || age > c.most || rate < 450e3 {
				w.T.Errorf("want %v to %v, and a full link", c.least, c.most)
			}
		})
	}
}

// A write that fits the buffers returns although the peer does not read, or cannot be reached.
func TestUnsentBoundDoesNotDeadlock(t *testing.T) {
	const size = 900 << 10
	for loss, patience := range []time.Duration{2 * time.Second, 10 * time.Second} {
		Test(t, func(w *World) {
			f := wrap.Faults{Delay: 100 * time.Millisecond}
			out, in, cable := connectOver(w, f)
			// A larger window would let the congestion window grow, and with it the bound.
			must(in.(api.OptionSetter).SetOption(api.ReadBuffer(16 << 10)))
			f.Drop = float64(loss)
			cable.Set(Link{Faults: f})
			out.SetWriteDeadline(time.Now().Add(patience))
			if n, err := out.Write(make([]byte, size)); err != nil {
				w.T.Errorf("loss %d: %d of %d bytes are written: %v", loss, n, size, err)
			}
		})
	}
}

// Pacing and slow start leave a short path with a shallow queue nearly full. Headers take 4 % of the link's rate.
func TestShortPathIsFilled(t *testing.T) {
	Test(t, func(w *World) {
		const size = 10_000_000
		out, in, _ := connectOver(w, wrap.Faults{Delay: time.Millisecond, Rate: 100e6, Queue: 100})
		start := time.Now()
		go out.Write(make([]byte, size))
		must1(io.ReadFull(in, make([]byte, size)))
		mbits := 8e-6 * size / time.Since(start).Seconds()
		if w.T.Logf("%.1f Mbit/s", mbits); mbits < 85 {
			w.T.Error("want at least 85 Mbit/s")
		}
	})
}
