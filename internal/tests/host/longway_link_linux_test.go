package host_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// The links of BenchmarkLongWayBesideKernel. Each gives two namespaces an interface way0, at 10.99.0.1 and 10.99.0.2.

// joinBySwitch makes a bridge whose port to far sends 100 Mbit/s, and has a queue of 20 frames.
func joinBySwitch(lab *netlab.Lab, near, far *netlab.Namespace) {
	middle := lab.Namespace("switch")
	middle.Run("ip", "link", "add", "bridge0", "up", "type", "bridge")
	for i, ns := range []*netlab.Namespace{near, far} {
		port := fmt.Sprint("port", i)
		lab.Veth(netlab.Port{NS: ns, Name: "way0", Addrs: []string{fmt.Sprintf("10.99.0.%d/24", i+1)}}, netlab.Port{NS: middle, Name: port})
		middle.Run("ip", "link", "set", port, "master", "bridge0")
		middle.InOrder(port)
		ns.InOrder("way0")
	}
	middle.Run("tc", "qdisc", "add", "dev", "port1", "root", "tbf", "rate", "100mbit", "burst", "16k", "limit", fmt.Sprint(20*1514))
}

// A delayLine passes frames between two TAPs, with the faults of a [wrap.Link]. It has a thread of its own, which
// sleeps in ppoll: Go's timers are up to a millisecond late.
type delayLine struct {
	directions [2]direction
	free       [][]byte
	closed     atomic.Bool
	running    sync.WaitGroup

	frames, late atomic.Int64 // late: the frames that left more than a millisecond after their time
}

// A direction holds the frames that were read from one TAP.
type direction struct {
	tap        int
	link       *wrap.Link
	delay      time.Duration    // of the link, without its queue
	period     time.Duration    // above zero: frames arrive in bursts, at multiples of it
	queued     atomic.Int64     // how long the last frame had to wait in the queue, in nanoseconds
	ring       [1 << 16]delayed // in the order of their times
	head, tail uint16
}

type delayed struct {
	at    time.Time
	frame []byte
}

func joinByDelayLine(b *testing.B, near, far *netlab.Namespace, w way, seed uint64) *delayLine {
	l := new(delayLine)
	l.directions[1].period = w.ackPeriod
	for i, ns := range []*netlab.Namespace{near, far} {
		d := &l.directions[i]
		faults, err := wrap.ParseFaults([]string{w.link, cmp.Or(w.back, w.link)}[i])
		must(b, err)
		d.link, d.delay = wrap.NewLink(faults, nil, wrap.Tx), faults.Delay
		must(b, ns.Do(func() (err error) {
			if d.tap, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err != nil {
				return err
			}
			r, _ := unix.NewIfreq("way0")
			r.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI) // no offloads: the kernel cuts GSO packets
			return unix.IoctlIfreq(d.tap, unix.TUNSETIFF, r)
		}))
		ns.Run("ip", "link", "set", "way0", "txqueuelen", "10000", "up")
		ns.Run("ip", "address", "add", fmt.Sprintf("10.99.0.%d/24", i+1), "dev", "way0")
	}
	l.running.Go(func() { l.run(rand.New(rand.NewPCG(seed, 1))) })
	return l
}

func (l *delayLine) run(rnd *rand.Rand) {
	runtime.LockOSThread()                                                         // the thread ends with the goroutine, and so does its priority
	unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0) // no timer slack, and no wait for a processor
	polls := []unix.PollFd{{Fd: int32(l.directions[0].tap), Events: unix.POLLIN}, {Fd: int32(l.directions[1].tap), Events: unix.POLLIN}}
	for !l.closed.Load() {
		wake := time.Now().Add(10 * time.Millisecond)
		for i := range l.directions {
			d := &l.directions[i]
			if polls[i].Revents != 0 {
				l.read(d, rnd)
			}
			l.write(d, l.directions[1-i].tap)
			if at := d.ring[d.head].at; d.head != d.tail && at.Before(wake) {
				wake = at
			}
		}
		timeout := unix.NsecToTimespec(max(0, int64(time.Until(wake))))
		unix.Ppoll(polls, &timeout, nil)
	}
}

// epoch is when all periods begin.
var epoch = time.Now()

// noFaults draws the middle of every range: no jitter, and no fault whose probability is below a half.
var noFaults = rand.New(middle{})

type middle struct{}

func (middle) Uint64() uint64 { return 1<<63 | 1<<52 } // Float64 uses the lower 53 bits

// read takes a burst of frames from the TAP.
func (l *delayLine) read(d *direction, rnd *rand.Rand) {
	for range 32 {
		if len(l.free) == 0 {
			l.free = slices.AppendSeq(l.free, slices.Chunk(make([]byte, 256*1536), 1536))
		}
		frame := l.free[len(l.free)-1]
		n, err := unix.Read(d.tap, frame[:cap(frame)])
		if err != nil {
			return
		}
		// Short frames, such as ACKs, get only the rate, the queue and the delay. They draw no random number. So
		// a seed loses the same segments of every sender.
		source, now := rnd, time.Now()
		if frame = frame[:n]; n <= 160 {
			source = noFaults
		}
		fate := d.link.Fate(frame, now, source)
		if fate.Lost != wrap.Arrives {
			continue
		}
		d.queued.Store(int64(fate.At.Sub(now) - d.delay))
		if d.period > 0 {
			fate.At = fate.At.Add(d.period - fate.At.Sub(epoch)%d.period)
		}
		l.free = l.free[:len(l.free)-1]
		i := d.tail
		for ; i != d.head && d.ring[i-1].at.After(fate.At); i-- { // it passes reordered frames
			d.ring[i] = d.ring[i-1]
		}
		d.ring[i] = delayed{fate.At, frame}
		d.tail++
	}
}

// write passes on a burst of the frames whose time has come.
func (l *delayLine) write(d *direction, to int) {
	for range 32 {
		f := d.ring[d.head]
		late := time.Since(f.at)
		if d.head == d.tail || late < 0 {
			return
		}
		unix.Write(to, f.frame)
		l.free = append(l.free, f.frame)
		d.head++
		if l.frames.Add(1); late > time.Millisecond {
			l.late.Add(1)
		}
	}
}

func (l *delayLine) close() {
	l.closed.Store(true)
	l.running.Wait()
	unix.Close(l.directions[0].tap)
	unix.Close(l.directions[1].tap)
}

// String describes the link's own error, for the end of a line.
func (l *delayLine) String() string {
	if l == nil {
		return ""
	}
	return fmt.Sprintf("; link: %.1f %% of frames over 1 ms late", 100*float64(l.late.Load())/float64(l.frames.Load()))
}

// A throttle lets a host run only at the start of each period, as a busy machine or a CPU quota does.
type throttle struct{ runs, period time.Duration }

// A throttledDevice stops the event loop of its host, timers included, when that polls for frames.
type throttledDevice struct {
	hal.Device
	throttle
}

func (d throttledDevice) Unwrap() hal.Device { return d.Device }

func (d throttledDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return throttledRx{rx, d.throttle}, tx, err
}

type throttledRx struct {
	hal.RxQueue
	throttle
}

func (q throttledRx) Unwrap() hal.RxQueue { return q.RxQueue }

func (q throttledRx) Rx(fs []hal.Frame) (int, error) {
	if into := time.Since(epoch) % q.period; into > q.runs {
		time.Sleep(q.period - into)
	}
	return q.RxQueue.Rx(fs)
}
