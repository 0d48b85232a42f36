package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// longDelay is a link with a round trip of 100 ms, and a queue for another 100 ms.
var longDelay = wrap.Faults{Delay: 50 * time.Millisecond, Rate: 1_000_000_000, Queue: 8300}

// Receive buffers grow with the round trip: gVisor's own, of 4 MiB, would allow only 2 MiB in
// flight.
func TestLongDelay(t *testing.T) {
	testenv.FullOnly(t, "a long transfer")
	if testenv.Race {
		t.Skip("it is about throughput, and takes ten times as long")
	}
	for _, from := range []sender{cubic, bbr, gvisor} {
		w := New(1)
		s := newLongStream(t, w, Link{Faults: longDelay, MTU: 9000}, from.cfg, api.WriteBuffer(16<<20))
		s.readFor(900 * time.Millisecond) // slow start
		if got := s.readFor(400*time.Millisecond) / 4; got < 3<<20 {
			t.Errorf("%s: %d bytes in a round trip", from.name, got)
		}
		w.Close()
	}
}

// BenchmarkLongDelay measures the throughput of a stream with a round trip of 100 ms, in virtual
// time.
func BenchmarkLongDelay(b *testing.B) {
	for _, loss := range []float64{0, 0.01} {
		for _, from := range []sender{cubic, bbr, gvisor} {
			b.Run(fmt.Sprintf("loss=%v/%s", loss, from.name), func(b *testing.B) {
				bytes, seeds := 0, uint64(0)
				for b.Loop() {
					seeds++
					w, way := New(seeds), longDelay
					way.Drop, way.Dir = loss, wrap.Rx
					bytes += newLongStream(b, w, Link{Faults: way}, from.cfg).readFor(10 * time.Second)
					w.Close()
				}
				b.ReportMetric(float64(bytes)*8e-6/10/float64(seeds), "Mbit/s")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// BenchmarkLostSegment measures the processor time of a second in which all segments arrive, and of
// one in which a single segment of the 4 MiB in flight is lost.
func BenchmarkLostSegment(b *testing.B) {
	w := New(1)
	defer w.Close()
	s := newLongStream(b, w, Link{Faults: longDelay}, stack.Config{})
	s.readFor(2 * time.Second)
	second := func() float64 {
		begin := cpu()
		s.readFor(time.Second)
		return (cpu() - begin).Seconds()
	}
	for b.Loop() {
		b.ReportMetric(second(), "cpu-s/none")
		lost := false
		remove := s.cable.Add(func(frame []byte, _ wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
			if lost || len(frame) < 1000 {
				return wrap.Pass
			}
			lost = true
			return wrap.Drop
		})
		b.ReportMetric(second(), "cpu-s/lost")
		remove()
		s.readFor(time.Second)
	}
	b.ReportMetric(0, "ns/op")
}

// A longStream is a connection whose writer always has data to send.
type longStream struct {
	w         *World
	from, to  *api.LibOS
	near, far api.QD
	cable     *Cable // of far
}

// newLongStream makes two hosts, with a link to the second, and a connection between them.
func newLongStream(t testing.TB, w *World, l Link, cfg stack.Config, options ...api.Option) *longStream {
	near, far := w.NewHost("near", HostConfig{Ports: []Port{{Link: Link{Faults: wrap.Faults{Delay: 1}, MTU: l.MTU}}}, Stack: cfg}),
		w.NewHost("far", HostConfig{Ports: []Port{{Link: l}}, Stack: cfg})
	s := &longStream{w: w, from: near.LibOS(), to: far.LibOS(), cable: far.Cable(0)}
	s.near, s.far = connected(t, near, far)
	for _, o := range options {
		must(s.from.SetOption(s.near, o))
	}
	data := api.SGAOf(make([]byte, 1<<20))
	for range 2 << 10 {
		must1(s.from.Push(s.near, data))
	}
	return s
}

// readFor returns how many bytes are read during the time d.
func (s *longStream) readFor(d time.Duration) (bytes int) {
	for end := s.w.Now().Add(d); s.w.Now().Before(end); {
		c := must1(s.to.Wait(context.Background(), must1(s.to.Pop(s.far))))
		must(c.Err)
		for _, b := range c.SGA.Segs {
			bytes += len(b)
		}
		c.SGA.Free()
	}
	return bytes
}
