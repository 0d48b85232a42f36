package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/stack"
)

// BenchmarkRACK compares Ringtail's sender with gVisor's, with and without RACK: 2 MiB over
// links of several kinds. The result is virtual time, so the figures are the same on every machine.
// To see them, run:
//
//	go test ./sim -run '^$' -bench RACK -benchtime 1x
//
// The figures show three bugs in gVisor's pkg/tcpip/transport/tcp, none of which has a workaround.
//
// With RACK, jitter makes a transfer several times slower, although no packet is lost. Upstream
// cause: rack.go widens the reordering window only after a DSACK (RFC 8985, section 6.2), but unlike
// Linux, rcv.go never sends one. Proposed fix: Send DSACKs (RFC 2883).
//
// With RACK, an overflowing queue causes extra retransmissions and long timeouts, for an unknown
// reason. A transfer can even stall forever, which testdata/golden/transfer-long.txt marks as "stands
// still": the tail loss probe sends the FIN, a duplicate ACK comes back, and no timer is armed.
// Probably Outstanding is 0 while data is unacknowledged, because lowering the path MTU restarts the
// sender. Our watchdog doesn't end this stall, since it checks only senders in loss recovery.
//
// Reno often doubles its window in every round trip above the slow-start threshold, where RFC 5681,
// section 3.1, allows it to grow by one segment. At 1 % loss, that makes it several times as fast as
// a correct Reno. Upstream cause (reno.go): updateCongestionAvoidance reduces SndCAAckCount modulo
// the window that it has just enlarged. The count therefore doesn't drop, and every further ACK
// enlarges the window again. Proposed fix: Reduce the count modulo the old window.
func BenchmarkRACK(b *testing.B) {
	const ms, gigabit = time.Millisecond, 1_000_000_000
	for _, link := range []struct {
		name   string
		faults wrap.Faults
	}{
		{"clean", wrap.Faults{Delay: 5 * ms, Rate: gigabit, Queue: 2000}},
		{"loss=1%", wrap.Faults{Delay: 5 * ms, Rate: gigabit, Queue: 2000, Drop: 0.01}},
		{"loss=1%,queue=60", wrap.Faults{Delay: 5 * ms, Rate: gigabit / 10, Queue: 60, Drop: 0.01}},
		{"reorder=1%", wrap.Faults{Delay: 5 * ms, Rate: gigabit, Queue: 2000, Reorder: 0.01}},
		{"jitter=3ms", wrap.Faults{Delay: 5 * ms, Rate: gigabit / 10, Queue: 200, Jitter: 3 * ms}},
	} {
		for _, from := range []sender{cubic, bbr, gvisor, gvisorRACK} {
			b.Run(link.name+"/"+from.name, func(b *testing.B) {
				var took []time.Duration
				var tcp stack.TCPStats
				for b.Loop() {
					for seed := range uint64(40) {
						d, s := sendOver(b, seed+1, Link{Faults: link.faults}, from.cfg)
						took = append(took, d)
						tcp.Retransmits += s.Retransmits
						tcp.FastRecoveries += s.FastRecoveries
						tcp.Timeouts += s.Timeouts
					}
				}
				slices.Sort(took)
				n := float64(len(took))
				b.ReportMetric(float64(took[len(took)/2].Milliseconds()), "median-ms")
				b.ReportMetric(float64(took[len(took)*95/100].Milliseconds()), "p95-ms")
				b.ReportMetric(float64(tcp.Retransmits)/n, "resent/run")
				b.ReportMetric(float64(tcp.FastRecoveries)/n, "recoveries/run")
				b.ReportMetric(float64(tcp.Timeouts)/n, "timeouts/run")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// sendOver sends 2 MiB. It returns the time from the first push to the last pop, and the TCP
// statistics of the sender.
func sendOver(b *testing.B, seed uint64, link Link, cfg stack.Config) (time.Duration, stack.TCPStats) {
	const size = 2 << 20
	w, ctx := New(seed), context.Background()
	defer w.Close()
	near, far := w.NewHost("near", HostConfig{Stack: cfg}), w.NewHost("far", HostConfig{Stack: cfg})
	far.Cable(0).Set(link)
	qd, conn := connected(b, near, far)
	from, to := near.LibOS(), far.LibOS()
	start := w.Now()
	must1(from.Push(qd, api.SGAOf(pattern(size))))
	for got := 0; got < size; {
		c := must1(to.Wait(ctx, must1(to.Pop(conn))))
		if c.Err != nil || c.EOF {
			b.Fatalf("after %d bytes: %+v", got, c)
		}
		for _, s := range c.SGA.Segs {
			got += len(s)
		}
		c.SGA.Free()
	}
	return w.Now().Sub(start), near.Stats().TCP
}
