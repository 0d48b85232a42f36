package host_test

import (
	"cmp"
	"fmt"
	"net"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	_ "github.com/ringtail-net/ringtail/hal/packet"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// A way is a link, and what is sent over it.
type way struct {
	name      string
	link      string        // for wrap.ParseFaults; the delay is that of each direction. Empty: a switch
	back      string        // the direction of the ACKs, if it differs
	ackPeriod time.Duration // above zero: ACKs arrive in bursts, so far apart
	throttle  throttle      // of the host; it would not affect Linux's TCP, which runs in the kernel

	congestion string        // empty: CUBIC and BBR
	rounds     int           // measurements of Linux, and as many of the host
	lasts      time.Duration // of a measurement, with slow start
	size       int64         // above zero: the bytes of a transfer
	write      int           // the bytes of each write; zero: 128 KiB
	joiners    int           // further streams of the sender, which start one after the other
	receives   bool          // the host receives; Linux sends in both measurements
	shared     bool          // a CUBIC stream of Linux uses the same queue
	metric     *metric       // nil: throughput
}

var ways = []way{
	{name: "switch", rounds: 2, lasts: 2 * time.Second},
	{name: "lan", link: "rate=100mbit,delay=1ms,queue=100", rounds: 2, lasts: 2 * time.Second},
	{name: "dsl", link: "rate=20mbit,delay=20ms,queue=100", rounds: 1, lasts: 6 * time.Second},
	{name: "long", link: "rate=1gbit,delay=50ms,queue=8300", congestion: "cubic", rounds: 1, lasts: 10 * time.Second},
	{name: "lossy", link: "rate=1gbit,delay=50ms,queue=8300,drop=1%", congestion: "bbr", rounds: 1, lasts: 10 * time.Second},
	{name: "receive", link: "rate=1gbit,delay=50ms,queue=8300,drop=1%", congestion: "bbr", rounds: 1, lasts: 10 * time.Second, receives: true},
	{name: "short", link: "rate=1gbit,delay=5ms,queue=2000,drop=1%", rounds: 20, lasts: time.Minute, size: 2 << 20},
	{name: "jitter", link: "rate=100mbit,delay=5ms,queue=200,jitter=3ms,reorder=1%", rounds: 1, lasts: 4 * time.Second},
	{name: "share", link: "rate=50mbit,delay=10ms,queue=100", rounds: 1, lasts: 10 * time.Second, shared: true, metric: share},
	{name: "writes", link: "rate=1mbit,delay=20ms,queue=50", congestion: "cubic", rounds: 3, lasts: time.Minute, size: 5000 * 14, write: 14},
	{name: "backlog", link: "rate=500kbit,delay=20ms,queue=10", congestion: "cubic", rounds: 1, lasts: 25 * time.Second, write: 4096, metric: messageDelay},
	{name: "uplink", link: "rate=10mbit,delay=10ms,queue=100", back: "rate=250kbit,delay=10ms,queue=2000", congestion: "cubic", rounds: 1, lasts: 15 * time.Second, receives: true, metric: ackQueueDelay},
	{name: "busy", link: "rate=10mbit,delay=20ms,queue=200", throttle: throttle{2 * time.Millisecond, 15 * time.Millisecond}, congestion: "bbr", rounds: 1, lasts: 10 * time.Second},
	{name: "quota", link: "rate=10mbit,delay=50ms,queue=200", throttle: throttle{50 * time.Millisecond, 100 * time.Millisecond}, congestion: "bbr", rounds: 1, lasts: 15 * time.Second},
	{name: "deep", link: "rate=10mbit,delay=20ms,queue=1000", congestion: "bbr", rounds: 1, lasts: 90 * time.Second, joiners: 4, metric: queueDelay},
	{name: "bursts", link: "rate=10mbit,delay=10ms,queue=200,drop=10%", ackPeriod: 40 * time.Millisecond, congestion: "bbr", rounds: 1, lasts: 15 * time.Second},
	{name: "warm", link: "rate=1gbit,delay=50ms,queue=8300", rounds: 1, lasts: 3 * time.Second, size: 100_000, metric: responseTime},
	{name: "file", link: "rate=100mbit,delay=1ms,queue=100", rounds: 3, lasts: time.Minute, size: 10_000_000},
}

// BenchmarkLongWayBesideKernel compares a host with Linux on links that queue, delay, lose and reorder. Both use the
// same congestion control and their default buffers. Their peer is Linux. It takes ten minutes, as root:
//
//	go test ./internal/tests/host -run '^$' -bench LongWayBesideKernel -benchtime 1x
//	go test ./internal/tests/host -run '^$' -bench LongWayBesideKernel/lossy/bbr -benchtime 3x -v
//
// The figures are medians of the throughput, of the share of a link, or of a delay. A ratio above 1 means that the host
// does better. With -v every measurement is logged, with the sender's retransmissions and the link's own error.
// With -ringtail.tcp gvisor the host has gVisor's TCP, which sends with Reno in the rows of BBR.
func BenchmarkLongWayBesideKernel(b *testing.B) {
	testenv.Need(b, "tap", netlab.Available())
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 2)) // the link must not wait for Go's scheduler
	for _, w := range ways {
		for _, congestion := range []string{"cubic", "bbr"} {
			if w := w; cmp.Or(w.congestion, congestion) == congestion {
				w.congestion, w.metric, w.write = congestion, cmp.Or(w.metric, throughput), cmp.Or(w.write, 128<<10)
				b.Run(w.name+"/"+congestion, w.compare)
			}
		}
	}
}

func (w way) compare(b *testing.B) {
	var linux, ours []float64
	for b.Loop() {
		for range w.rounds {
			seed := uint64(len(ours))
			if seed%2 == 0 { // each goes first in every other round
				linux, ours = append(linux, w.measure(b, seed, false)), append(ours, w.measure(b, seed, true))
			} else {
				ours, linux = append(ours, w.measure(b, seed, true)), append(linux, w.measure(b, seed, false))
			}
		}
	}
	slices.Sort(linux)
	slices.Sort(ours)
	unit, n := w.metric.unit, len(ours)
	report := func(prefix string, linux, ours float64) {
		b.ReportMetric(linux, prefix+"linux-"+unit)
		b.ReportMetric(ours, prefix+"ours-"+unit)
		ratio := ours / linux
		if unit == "ms" {
			ratio = linux / ours
		}
		b.ReportMetric(ratio, prefix+"ratio")
	}
	report("", (linux[(n-1)/2]+linux[n/2])/2, (ours[(n-1)/2]+ours[n/2])/2)
	if w.rounds >= 20 {
		report("slow-", linux[n/20], ours[n/20]) // a twentieth of the transfers are slower
	}
	b.ReportMetric(0, "ns/op")
}

// measure returns one value of the way's metric. It makes new namespaces, because the kernel keeps
// metrics of earlier connections.
func (w way) measure(b *testing.B, seed uint64, hosted bool) float64 {
	lab := netlab.New(b)
	near, far := lab.Namespace("near"), lab.Namespace("far")
	var link *delayLine
	if w.link == "" {
		joinBySwitch(lab, near, far)
	} else {
		link = joinByDelayLine(b, near, far, w, seed)
		defer link.close()
	}

	dial, listen, to := kernelDialer(w.congestion), net.Listen, "10.99.0.2:5300"
	var host *ringtail.Host
	if hosted {
		ns := near
		if w.receives {
			ns = far
		}
		host = hostOn(b, ns, w.congestion, w.throttle)
		defer host.Close()
		if w.receives {
			listen, to = host.Net().Listen, "10.99.0.3:5300"
		} else {
			dial = host.Net().Dial
		}
	}
	connect := func(dial func(_, _ string) (net.Conn, error), to string) stream {
		var ln net.Listener
		var out net.Conn
		must(b, far.Do(func() (err error) { ln, err = listen("tcp", to); return err }))
		defer ln.Close()
		must(b, near.Do(func() (err error) { out, err = dial("tcp", to); return err }))
		in, err := ln.Accept()
		must(b, err)
		return stream{out, in}
	}
	t := &trial{way: w, b: b, link: link, connect: func() stream { return connect(dial, to) }}
	t.open = append(t.open, t.connect())
	if w.shared {
		t.open = append(t.open, connect(kernelDialer("cubic"), "10.99.0.2:5301"))
	}
	defer func() {
		for _, s := range t.open {
			s.close()
		}
	}()

	runtime.GC()
	value := w.metric.measure(t)
	if testing.Verbose() {
		b.Logf("seed %d, %-5s %6.1f %s; %s%v", seed, map[bool]string{false: "linux", true: "ours"}[hosted], value, w.metric.unit, t.open[0].sent(host), link)
	}
	return value
}

// A stream is both ends of a connection.
type stream struct{ out, in net.Conn }

// close resets the connection. Otherwise the kernel would go on sending during the next measurement.
func (s stream) close() {
	if c, ok := s.out.(*net.TCPConn); ok {
		c.SetLinger(0)
	}
	s.out.Close()
	s.in.Close()
}

// sent describes the work of the sender, which is the kernel or the host.
func (s stream) sent(host *ringtail.Host) (text string) {
	const format = "%d segments, %d retransmitted, %d timeouts, RTT %v, cwnd %d"
	if c, ok := s.out.(*net.TCPConn); ok {
		raw, _ := c.SyscallConn()
		raw.Control(func(fd uintptr) {
			i, _ := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			text = fmt.Sprintf(format, i.Segs_out, i.Total_retrans, i.Total_rto, time.Duration(i.Rtt)*time.Microsecond, i.Snd_cwnd)
		})
		return text
	}
	all := host.Stats()
	t, c := all.TCP, all.Conns[0]
	return fmt.Sprintf(format+", %d recoveries, %d undone, %d tail probes", t.SegmentsOut, t.Retransmits, t.Timeouts,
		c.RTT.Round(time.Microsecond), c.Cwnd, t.FastRecoveries, t.Undone, t.TailProbes)
}

func kernelDialer(congestion string) func(network, address string) (net.Conn, error) {
	return (&net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		failed := c.Control(func(fd uintptr) {
			err = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, congestion)
		})
		return cmp.Or(failed, err)
	}}).Dial
}

// hostOn opens a host at 10.99.0.3, beside the kernel and on the same interface.
func hostOn(b *testing.B, ns *netlab.Namespace, congestion string, t throttle) *ringtail.Host {
	if testenv.TCP() == stack.TCPGVisor && congestion == "bbr" {
		congestion = "reno"
	}
	dev, err := hal.Open("packet:way0?netns=" + ns.Path())
	must(b, err)
	if t.period > 0 {
		dev = throttledDevice{dev, t}
	}
	h, err := ringtail.Open(ringtail.Config{
		Device: dev, Addrs: prefixes("10.99.0.3/24"), NoAddressCheck: true,
		TCP: testenv.TCP(), Congestion: congestion,
	})
	must(b, err)
	return h
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
