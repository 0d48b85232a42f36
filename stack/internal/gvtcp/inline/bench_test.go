package inline

import (
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// BenchmarkProcess compares, in one run, a Process that finds nothing to do (idle), one that enters
// gVisor's loop and leaves it (pass), and the barrier.
func BenchmarkProcess(b *testing.B) {
	processor := func(f form) Processor {
		st := newStack(tcp.NewProtocol, stack.Options{})
		s, err := f.make(st)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { s.Close(); st.Destroy() })
		return s
	}
	in, bar := processor(forms[0]).(*inlineProcessor), processor(forms[1])
	time100 := func(f func()) time.Duration {
		start := time.Now()
		for range 100 {
			f()
		}
		return time.Since(start)
	}
	var idle, pass, barrier time.Duration
	for b.Loop() {
		idle += time100(in.Process)
		pass += time100(func() { in.newEndpoint.Assert(); in.Process() })
		barrier += time100(bar.Process)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(pass)/float64(idle), "pass/idle")
	b.ReportMetric(float64(barrier)/float64(pass), "barrier/pass")
	b.ReportMetric(float64(barrier)/float64(idle), "barrier/idle")
}
