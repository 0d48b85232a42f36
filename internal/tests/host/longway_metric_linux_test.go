package host_test

import (
	"cmp"
	"encoding/binary"
	"io"
	"os"
	"slices"
	"sync"
	"testing"
	"time"
)

// A metric is what BenchmarkLongWayBesideKernel measures on a way.
type metric struct {
	unit    string
	measure func(*trial) float64
}

var (
	throughput    = &metric{"Mbit/s", func(t *trial) float64 { return t.rates()[0] }}
	share         = &metric{"%", func(t *trial) float64 { r := t.rates(); return 100 * r[0] / (r[0] + r[1]) }}
	queueDelay    = &metric{"ms", func(t *trial) float64 { return t.queueDelay(&t.link.directions[0]) }}
	ackQueueDelay = &metric{"ms", func(t *trial) float64 { return t.queueDelay(&t.link.directions[1]) }}
	messageDelay  = &metric{"ms", (*trial).messageDelay}
	responseTime  = &metric{"ms", (*trial).responseTime}
)

// A trial is one measurement, with its connections.
type trial struct {
	way
	b       *testing.B
	link    *delayLine
	open    []stream
	connect func() stream // opens another stream of the sender
}

// rates runs a transfer on each stream, and returns their throughputs in Mbit/s.
func (t *trial) rates() []float64 {
	rates, end := make([]float64, len(t.open)+t.joiners), time.Now().Add(t.lasts)
	var running sync.WaitGroup
	for i := range rates {
		if i == len(t.open) { // it connects behind the queue of the others, and takes that for the path's RTT
			time.Sleep(1700 * time.Millisecond)
			t.open = append(t.open, t.connect())
		}
		s := t.open[i]
		s.in.SetReadDeadline(end)
		running.Go(func() {
			n, took := t.transfer(s)
			rates[i] = float64(n) * 8e-6 / took.Seconds()
		})
	}
	running.Wait()
	return rates
}

// transfer sends the way's size, or until the reader's deadline. It returns how many bytes have arrived, and in what time.
func (t *trial) transfer(s stream) (int64, time.Duration) {
	size, start := cmp.Or(t.size, 1<<60), time.Now()
	go t.send(s, size)
	n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, io.LimitReader(s.in, size), make([]byte, 256<<10))
	if n < size && !os.IsTimeout(err) {
		t.b.Errorf("the stream ended after %d bytes: %v", n, err)
	}
	return n, time.Since(start)
}

// send writes size bytes, or until the stream is closed. Each write begins with its time since the epoch.
func (t *trial) send(s stream, size int64) {
	for data := make([]byte, t.write); size > 0; size -= int64(len(data)) {
		binary.BigEndian.PutUint64(data, uint64(time.Since(epoch)))
		if _, err := s.out.Write(data[:min(size, int64(len(data)))]); err != nil {
			return
		}
	}
}

// queueDelay returns the median time that frames wait in a queue during the last third of the transfers.
func (t *trial) queueDelay(d *direction) float64 {
	var delays []time.Duration
	var sampling sync.WaitGroup
	sampling.Go(func() {
		time.Sleep(t.lasts * 2 / 3)
		for range 100 {
			delays = append(delays, time.Duration(d.queued.Load()))
			time.Sleep(t.lasts / 300)
		}
	})
	rates := t.rates()
	sampling.Wait()
	if testing.Verbose() {
		t.b.Logf("throughput of each stream: %.1f Mbit/s", rates)
	}
	return medianMilliseconds(delays)
}

// messageDelay returns the longest time from a write to the read of its bytes, while the writer keeps its buffer full.
func (t *trial) messageDelay() float64 {
	s, longest := t.open[0], time.Duration(0)
	s.in.SetReadDeadline(time.Now().Add(t.lasts))
	go t.send(s, 1<<60)
	for message := make([]byte, t.write); ; {
		if _, err := io.ReadFull(s.in, message); os.IsTimeout(err) {
			return longest.Seconds() * 1000
		} else if err != nil {
			t.b.Fatal(err)
		}
		longest = max(longest, time.Since(epoch)-time.Duration(binary.BigEndian.Uint64(message)))
	}
}

// responseTime returns the median time from a request of one byte to the end of a response of the way's size.
func (t *trial) responseTime() float64 {
	var times []time.Duration
	s, request := t.open[0], make([]byte, 1)
	for end := time.Now().Add(t.lasts); time.Now().Before(end); {
		start := time.Now()
		_, err := s.in.Write(request)
		must(t.b, err)
		_, err = s.out.Read(request)
		must(t.b, err)
		t.transfer(s)
		times = append(times, time.Since(start))
	}
	return medianMilliseconds(times)
}

func medianMilliseconds(times []time.Duration) float64 {
	slices.Sort(times)
	return times[len(times)/2].Seconds() * 1000
}
