//go:build dpdk && cgo && linux

package dpdk

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// BenchmarkNull measures the cost of a frame through net_null, which only makes and drops
// frames. bare is one call of C for a burst of 64, hal is the same through this package.
// Compare them within one run.
func BenchmarkNull(b *testing.B) {
	needDPDK(b)
	dev := openSpec(b, "dpdk:net_null%d", number())
	d := dev.(*device)
	rx, tx, err := dev.Queue(0)
	if err != nil {
		b.Fatal(err)
	}
	const burst, size = 64, 60
	fs := make([]hal.Frame, burst)
	for name, f := range map[string]func() int{
		"rx/bare": d.bareRx,
		"tx/bare": func() int { return d.bareTx(size) },
		"rx/hal": func() int {
			n, _ := rx.Rx(fs)
			rx.Release(fs[:n])
			return n
		},
		"tx/hal": func() int {
			n := 0
			for n < burst {
				got, _ := tx.Alloc(fs[n:], size)
				if got == 0 {
					break
				}
				n += got
			}
			sent, _ := tx.Tx(fs[:n])
			tx.Release(fs[sent:n])
			return sent
		},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for done := 0; done < b.N; {
				n := f()
				if n == 0 {
					b.Fatal("nothing moves")
				}
				done += n
			}
		})
	}
}

// BenchmarkInterruptLock measures what a burst of memif costs more for keeping DPDK's interrupt
// thread out of it. One call of C takes and releases the lock b.N times.
func BenchmarkInterruptLock(b *testing.B) {
	bareInterruptLock(b.N)
}

// BenchmarkIdle measures what waiting costs at a port without a descriptor: the share of a core
// while it is quiet, and how late the first packet after that is received.
func BenchmarkIdle(b *testing.B) {
	needDPDK(b)
	for _, wait := range []string{"poll", "poll:1ms", "spin"} {
		b.Run(wait, func(b *testing.B) {
			d := openSpec(b, "dpdk:net_ring%d?wait=%s", number(), wait)
			rx, tx, err := d.Queue(0)
			if err != nil {
				b.Fatal(err)
			}
			s, err := hal.NewSleeper(d)
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			p, _ := segment(nil, 0)
			fs := make([]hal.Frame, 64)
			var late time.Duration
			cpu := processorTime(b)
			for b.Loop() {
				sent := make(chan time.Time, 1)
				time.AfterFunc(200*time.Millisecond, func() {
					sent <- time.Now()
					sendNow(b, tx, p)
				})
				for n := 0; n == 0; {
					if n, err = rx.Rx(fs); err != nil {
						b.Fatal(err)
					}
					rx.Release(fs[:n])
					if n == 0 {
						if err := s.Wait(time.Time{}); err != nil {
							b.Fatal(err)
						}
					}
				}
				late += time.Since(<-sent)
			}
			b.ReportMetric(100*float64(processorTime(b)-cpu)/float64(b.Elapsed()), "%-of-a-core")
			b.ReportMetric(float64(late.Microseconds())/float64(b.N), "µs-late")
		})
	}
}

func processorTime(b *testing.B) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
