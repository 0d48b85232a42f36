package sim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/gvisorlink"
	gvisor "gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Connections send the same frames at the same virtual time, on the fast path and through gVisor's
// TCP. Each seed is a random program on a random network, which runs both ways. These differences
// are allowed:
//
//   - The order in which connections of a host send at one moment.
//   - Acknowledgements without data. The fast path gives bytes to the reader before a burst is over. So
//     gVisor has fewer of them in its buffer when it gets the rest: it announces a larger window, joins
//     other segments, and answers a burst with more or fewer acknowledgements. Where the buffer is
//     small, other segments find no room.
//   - The window in a segment with data, for the same reason, and how much it acknowledges of a burst.
//   - How much of a burst one read gets. So a slow reader may make room for more at another moment.
//   - How the bytes that leave at one moment are cut into segments, if a write waits for room: where it
//     continues depends on how much a burst has acknowledged.
//   - Which of the bytes that arrive at the moment of a close a read gets.
//   - When a host asks for a neighbour's link address again. gVisor does that when it sends.
//
// After the first difference the peer may act differently. Then the bytes that each end reads are
// compared. -sim.seed and -sim.runs choose the seeds.
func TestBothModesSendTheSameFrames(t *testing.T) {
	seeds := 100
	switch {
	case flags.runs > 1:
		seeds = flags.runs
	case testenv.Long():
		seeds = 10_000
	case testing.Short():
		seeds = 2
	case testenv.Race:
		seeds = 10
	}
	differ, cut := 0, 0
	for seed := flags.seed; seed < flags.seed+uint64(seeds); seed++ {
		fast, slow := runProgram(seed, true), runProgram(seed, false)
		at, windows := fast.differs(slow)
		if at >= 0 {
			differ++
			if !windows && !mayDiffer(fast.frame(at), slow.frame(at)) {
				t.Errorf("seed %d: %s", seed, fast.show(slow, at))
			}
		}
		for i, e := range fast.ends {
			got, want := e.outcome(), slow.ends[i].outcome()
			switch {
			case got == want:
			case fast.isCut(i) || at >= 0 && strings.Contains(got+want, "timed out"): // a lost probe can end a connection
				cut++
			default:
				t.Errorf("seed %d, connection %d, host %s: %s\nwithout the fast path: %s", seed, i/2, e.h.name, got, want)
			}
		}
	}
	t.Logf("of %d seeds %d sent other frames; of their connections that were cut off %d ends got another part of the stream", seeds, differ, cut)
	if differ > seeds/3+5 {
		t.Errorf("with %d seeds of %d something else was sent", differ, seeds)
	}
}

// frame returns a frame that was sent, or an empty one.
func (p *program) frame(i int) sentFrame {
	if i < len(p.sent) {
		return p.sent[i]
	}
	return sentFrame{when: forever}
}

// mayDiffer reports whether the first two different frames are an allowed difference.
func mayDiffer(a, b sentFrame) bool {
	if a.when == b.when && bytes.Equal(withoutWindow(a.data), withoutWindow(b.data)) {
		return true
	}
	if a.when == b.when && startSame(a.data, b.data) {
		return true
	}
	if a.when == b.when && a.stream != b.stream || a.when != b.when {
		// One of them was sent in one run only.
		return isExtra(a) && a.when <= b.when || isExtra(b) && b.when <= a.when
	}
	return isExtra(a) || isExtra(b)
}

// startSame reports whether two segments begin with the same bytes of a stream. Their lengths may
// differ.
func startSame(a, b []byte) bool {
	g, err := offload.Parse(a)
	h, err2 := offload.Parse(b)
	if err != nil || err2 != nil || g.Proto != 6 || h.Proto != 6 || g.Total == g.Payload || h.Total == h.Payload {
		return false
	}
	n := min(g.Total-g.Payload, h.Total-h.Payload)
	return g.Src == h.Src && g.SrcPort == h.SrcPort && g.Dst == h.Dst && g.DstPort == h.DstPort &&
		bytes.Equal(a[g.L4+4:g.L4+8], b[h.L4+4:h.L4+8]) && bytes.Equal(a[g.Payload:g.Payload+n], b[h.Payload:h.Payload+n])
}

// isExtra reports whether a frame is an acknowledgement without data, or about link addresses.
func isExtra(f sentFrame) bool {
	h, err := offload.Parse(f.data)
	return err == nil && h.Proto != 6 || h.Total == h.Payload && h.TCPFlags == 0x10
}

// withoutWindow returns a segment without its window. If it has data, the acknowledgement number is
// removed, too.
func withoutWindow(frame []byte) []byte {
	h, err := offload.Parse(frame)
	if err != nil || h.Proto != 6 || h.Fragment {
		return frame
	}
	frame = bytes.Clone(frame)
	if h.Total > h.Payload {
		clear(frame[h.L4+8 : h.L4+12])
	}
	clear(frame[h.L4+14 : h.L4+18]) // and without the checksum
	return frame
}

// inOrder sorts frames by time, and those of the same time by connection.
func inOrder(list []sentFrame) {
	slices.SortStableFunc(list, func(a, b sentFrame) int {
		return cmp.Or(cmp.Compare(a.when, b.when), strings.Compare(a.stream, b.stream))
	})
}

// differs returns the number of the first frame that differs between two runs in more than its
// window, or -1. windows is true if an earlier frame had another window. gVisor counts the memory
// of unread segments, and joins some of them.
func (p *program) differs(q *program) (first int, windows bool) {
	inOrder(p.sent)
	inOrder(q.sent)
	for i := range max(len(p.sent), len(q.sent)) {
		a, b := p.frame(i), q.frame(i)
		if a.when == b.when && bytes.Equal(a.data, b.data) {
			continue
		}
		if a.when != b.when || !bytes.Equal(withoutWindow(a.data), withoutWindow(b.data)) {
			return i, windows
		}
		windows = true
	}
	return -1, windows
}

// show returns the frames around a difference, with and without the fast path.
func (p *program) show(q *program, at int) string {
	s := fmt.Sprintf("frame %d of %d and %d", at, len(p.sent), len(q.sent))
	for _, l := range [][]sentFrame{p.sent, q.sent} {
		for i := max(0, at-3); i < min(len(l), at+3); i++ {
			s += fmt.Sprintf("\n  %d %v %s", i, l[i].when, segmentOf(l[i].data))
		}
		s += "\n"
	}
	return s
}

// segmentOf describes a segment of TCP, or another frame.
func segmentOf(frame []byte) string {
	h, err := offload.Parse(frame)
	if err != nil || h.Proto != 6 || h.Fragment {
		return describe(frame)
	}
	tcp := frame[h.L4:]
	number := func(at int) uint32 { return binary.BigEndian.Uint32(tcp[at:]) }
	return fmt.Sprintf("%v:%d > %v:%d flags %02x, seq %d, ack %d, window %d, %d bytes, options %x",
		h.Src, h.SrcPort, h.Dst, h.DstPort, h.TCPFlags, number(4), number(8), binary.BigEndian.Uint16(tcp[14:]), h.Total-h.Payload, frame[h.L4+20:h.Payload])
}

// A program is random, and derived from a seed: connections between a few hosts, which are written
// to, read from, changed and ended at random moments.
type program struct {
	w      *World
	rnd    *rand.Rand
	fast   bool
	breaks bool     // a host crashes, or a cable is cut
	conns  int      // number of connections
	todo   []func() // to run after the present step, because of a completion
	sent   []sentFrame
	ends   []*programEnd
}

type sentFrame struct {
	when   time.Duration
	host   string
	data   []byte
	stream string
}

// A program starts new things for programTime, and then has closingTime to finish them.
const (
	programTime = 40 * time.Second
	closingTime = 3 * time.Minute
)

func runProgram(seed uint64, fast bool) *program {
	w := New(seed)
	defer w.Close()
	p := &program{w: w, rnd: w.Rand("program"), fast: fast}
	p.conns = 1 + p.rnd.IntN(4)
	var hosts []*Host
	for i := range 2 + p.rnd.IntN(5)/4 {
		hosts = append(hosts, p.host(i))
	}
	for i := range p.conns {
		p.connection(i, hosts)
	}
	if p.chance(8) {
		p.breaks = true
		h := hosts[p.rnd.IntN(len(hosts))]
		p.at(programTime, func() { h.Restart(); p.boot(h) })
	}
	if p.chance(8) {
		p.breaks = true
		cable := hosts[0].Cable(0)
		p.at(programTime, cable.Cut)
		p.at(programTime, cable.Mend)
	}
	for end := int64(programTime + closingTime); w.step() || w.advance(end); {
		for len(p.todo) > 0 {
			f := p.todo[0]
			p.todo = p.todo[1:]
			f()
		}
	}
	return p
}

func (p *program) chance(n int) bool { return p.rnd.IntN(n) == 0 }

// at calls f at a random moment before limit.
func (p *program) at(limit time.Duration, f func()) {
	p.w.At(time.Duration(p.rnd.Int64N(int64(limit))), f)
}

func (p *program) host(i int) *Host {
	delay := time.Duration(1+p.rnd.IntN(300)) * 100 * time.Microsecond
	faults, perStream := wrap.Faults{Delay: delay}, streamLink{seed: p.rnd.Uint64(), delay: delay, streams: map[string]*rand.Rand{}}
	if p.chance(2) {
		faults.Drop, faults.Reorder, faults.Dup = 0.04*p.rnd.Float64(), 0.04*p.rnd.Float64(), 0.04*p.rnd.Float64()
		faults.Jitter = faults.Delay / 3
		perStream.drop, perStream.reorder = faults.Drop, faults.Reorder
	}
	if p.chance(3) {
		faults.Rate, faults.Queue = int64(1+p.rnd.IntN(20))*1_000_000, 5+p.rnd.IntN(100)
	}
	n := byte(i + 1)
	h := p.w.NewHost(fmt.Sprint("h", i), HostConfig{
		Ports: []Port{{Link: Link{Faults: faults}, Addrs: []netip.Prefix{
			netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 24), netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 15: n}), 64)}}},
		Stack: stack.Config{Acked: p.chance(2), NoAddressCheck: true},
	})
	h.Cable(0).Add(func(packet []byte, dir wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
		if dir == wrap.Tx {
			p.sent = append(p.sent, sentFrame{time.Duration(p.w.now), h.name, bytes.Clone(packet), streamOf(h, packet)})
		}
		if p.conns == 1 {
			return wrap.Pass
		}
		return perStream.verdict(packet, dir)
	})
	p.boot(h)
	return h
}

// A streamLink is a link on which the frames of one connection do not affect the faults of another.
// So the order in which connections send at the same moment does not matter.
type streamLink struct {
	seed          uint64
	delay         time.Duration
	drop, reorder float64
	streams       map[string]*rand.Rand
}

func (l *streamLink) verdict(packet []byte, dir wrap.Dir) wrap.Verdict {
	h, _ := offload.Parse(packet)
	name := fmt.Sprint(dir, h.Src, h.SrcPort, h.Dst, h.DstPort)
	r := l.streams[name]
	if r == nil {
		r = rand.New(rand.NewPCG(l.seed, mix(uint64(len(name)), uint64(h.SrcPort), uint64(h.DstPort), uint64(dir))))
		l.streams[name] = r
	}
	switch x := r.Float64(); {
	case x < l.drop:
		return wrap.Drop
	case x < l.drop+l.reorder:
		return wrap.Deliver(l.delay + time.Duration(r.Int64N(int64(3*l.delay))))
	}
	return wrap.Deliver(l.delay)
}

// boot disables the fast path of a host that has started, if the program runs without it.
func (p *program) boot(h *Host) {
	if !p.fast {
		must(gvisorlink.Do(h.stack, func(*gvisor.Stack) {}))
	}
}

// submit executes an op on a host, and then calls then with the result.
func (p *program) submit(h *Host, r api.Request, then func(api.Result)) {
	op := api.NewOp()
	op.Request = r
	op.Done = func(op *api.Op) {
		result := op.Result
		p.todo = append(p.todo, func() { then(result) })
	}
	h.stackSequencer.Submit(op)
}

func ignore(api.Result) {}

// connection plans a connection between two hosts, on a port of its own.
func (p *program) connection(i int, hosts []*Host) {
	from := p.rnd.IntN(len(hosts))
	a, b := hosts[from], hosts[(from+1+p.rnd.IntN(len(hosts)-1))%len(hosts)]
	to := netip.AddrPortFrom(b.ports[0].addrs[p.rnd.IntN(2)].Addr(), uint16(1000+i))
	near, far := p.end(a, 2*i), p.end(b, 2*i+1)
	p.ends = append(p.ends, near, far)
	options := [2][]api.Option{p.socketOptions(a), p.socketOptions(b)}
	p.at(programTime/10, func() {
		p.submit(b, api.Request{Kind: api.KindSocket, Network: api.TCP}, func(r api.Result) {
			if r.Err != nil {
				return
			}
			l := r.NewSock
			far.set(l, options[1])
			p.submit(b, api.Request{Kind: api.KindBind, Sock: l, Addr: netip.AddrPortFrom(netip.IPv6Unspecified(), to.Port())}, func(api.Result) {
				p.submit(b, api.Request{Kind: api.KindListen, Sock: l, Backlog: 1}, func(api.Result) {
					p.submit(b, api.Request{Kind: api.KindAccept, Sock: l}, func(r api.Result) { far.begin(r.NewSock, r.Err) })
				})
			})
		})
		p.submit(a, api.Request{Kind: api.KindSocket, Network: api.TCP}, func(r api.Result) {
			if r.Err != nil {
				return
			}
			near.set(r.NewSock, options[0])
			p.submit(a, api.Request{Kind: api.KindConnect, Sock: r.NewSock, Addr: to}, func(c api.Result) { near.begin(r.NewSock, c.Err) })
		})
	})
}

// socketOptions returns random options for a socket before it is connected.
func (p *program) socketOptions(h *Host) (list []api.Option) {
	if p.chance(2) {
		list = append(list, api.ReadBuffer(4096<<p.rnd.IntN(8)))
	}
	if p.chance(2) {
		list = append(list, api.WriteBuffer(4096<<p.rnd.IntN(8)))
	}
	if h.cfg.Stack.Acked && p.chance(2) {
		list = append(list, api.Acked)
	}
	return list
}

// A programEnd is one end of a connection, with its plan.
type programEnd struct {
	p      *program
	h      *Host
	number int
	sock   api.Socket
	plan   []planned
	closes bool // the plan closes or shuts down the connection

	// Reading.
	buffer []byte // nil: the transport allocates one for each read
	max    int
	pause  time.Duration

	// For every question bytes that it reads it writes answer bytes, at most answers times.
	question, answer, answers int

	written, read, pushed int
	ended                 string // why reading ended
	failed                string // the first error of a write
}

// planned is an action of an end, at a time after the connection was made.
type planned struct {
	after time.Duration
	do    func()
}

// end plans one end of a future connection.
func (p *program) end(h *Host, number int) *programEnd {
	e := &programEnd{p: p, h: h, number: number}
	if p.chance(2) {
		e.buffer = make([]byte, 16<<p.rnd.IntN(13))
	} else if p.chance(3) {
		e.max = 1 + p.rnd.IntN(3000)
	}
	if p.chance(4) {
		e.pause = time.Duration(p.rnd.IntN(100)) * time.Millisecond
	}
	if p.chance(2) && e.pause == 0 { // otherwise the time of an answer would depend on how much the previous read got
		e.question, e.answer, e.answers = e.size(), e.size(), p.rnd.IntN(40)
	}
	life := time.Duration(1 + p.rnd.Int64N(int64(programTime)))
	for range p.rnd.IntN(20) {
		n := e.size()
		e.later(life, func() { e.write(n) })
	}
	for p.chance(2) {
		o := p.option()
		e.later(life, func() { e.ask(api.Request{Kind: api.KindOption, Opt: o}) })
	}
	if p.chance(3) {
		e.closes = true
		how := api.Shut(1 + p.rnd.IntN(5)/2)
		e.later(life, func() { e.ask(api.Request{Kind: api.KindShutdown, How: how, Whole: true}) })
	}
	if p.chance(3) {
		e.closes = true
		reset, whole := p.chance(3), p.chance(2)
		e.plan = append(e.plan, planned{life, func() {
			if reset {
				e.ask(api.Request{Kind: api.KindOption, Opt: api.Linger(0)})
			}
			e.ask(api.Request{Kind: api.KindClose, Whole: whole})
		}})
	}
	return e
}

func (e *programEnd) later(limit time.Duration, f func()) {
	e.plan = append(e.plan, planned{time.Duration(e.p.rnd.Int64N(int64(limit))), f})
}

// size returns the size of a message: most are short.
func (e *programEnd) size() int {
	switch rnd := e.p.rnd; rnd.IntN(8) {
	case 0:
		return 1 + rnd.IntN(30_000)
	case 1, 2:
		return 1 + rnd.IntN(5000)
	default:
		return 1 + rnd.IntN(200)
	}
}

// option returns a random option for a connection.
func (p *program) option() api.Option {
	switch p.rnd.IntN(6) {
	case 0, 1:
		return api.NoDelay(p.chance(2))
	case 2:
		return api.KeepAlive{On: !p.chance(4), Idle: time.Duration(1+p.rnd.IntN(5)) * time.Second, Interval: time.Second, Count: 1 + p.rnd.IntN(5)}
	case 3:
		return api.TTL(1 + p.rnd.IntN(200))
	case 4:
		return api.Linger(time.Duration(p.rnd.IntN(3)-1) * time.Second)
	}
	return api.ReadBuffer(4096 << p.rnd.IntN(8))
}

// set sets options of a socket before it is connected.
func (e *programEnd) set(s api.Socket, options []api.Option) {
	for _, o := range options {
		e.p.submit(e.h, api.Request{Kind: api.KindOption, Sock: s, Opt: o}, ignore)
	}
}

// begin is called when the connection is made, or has failed.
func (e *programEnd) begin(s api.Socket, err error) {
	if err != nil {
		e.ended = err.Error()
		return
	}
	e.sock = s
	for _, a := range e.plan {
		e.p.w.At(a.after, a.do)
	}
	e.receive()
}

// ask executes an op and ignores its result.
func (e *programEnd) ask(r api.Request) {
	r.Sock = e.sock
	e.p.submit(e.h, r, ignore)
}

// stream has the bytes that all connections carry, each from another offset on.
var stream = func() []byte {
	b := make([]byte, 1<<18)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

// part returns n bytes of the data of an end.
func part(number, from, n int) (bufs [][]byte) {
	for from += 1009 * number; n > 0; {
		b := stream[from%len(stream):]
		b = b[:min(n, len(b))]
		bufs = append(bufs, b)
		from, n = from+len(b), n-len(b)
	}
	return bufs
}

func (e *programEnd) write(n int) {
	bufs := part(e.number, e.written, n)
	e.written += n
	e.p.submit(e.h, api.Request{Kind: api.KindWrite, Sock: e.sock, Bufs: bufs}, func(r api.Result) {
		e.pushed += r.N
		if r.Err != nil && e.failed == "" {
			e.failed = r.Err.Error()
		}
	})
}

func (e *programEnd) receive() {
	var got [][]byte
	r := api.Request{Kind: api.KindRead, Sock: e.sock, Max: e.max}
	if e.buffer != nil {
		r.Bufs = [][]byte{e.buffer}
		got = r.Bufs
	} else {
		r.Alloc = func(_ *api.Op, n int) [][]byte {
			got = [][]byte{make([]byte, n)}
			return got
		}
	}
	e.p.submit(e.h, r, func(r api.Result) {
		before := e.read
		if r.N > 0 {
			for _, want := range part(e.number^1, e.read, r.N) {
				if !bytes.Equal(got[0][:len(want)], want) {
					e.ended = fmt.Sprintf("wrong bytes from %d on", e.read)
					return
				}
				got[0] = got[0][len(want):]
			}
			e.read += r.N
		}
		if r.Err != nil || r.EOF {
			e.ended = fmt.Sprintf("%v, EOF %v", r.Err, r.EOF)
			return
		}
		if e.answers > 0 {
			for n := e.read/e.question - before/e.question; n > 0 && e.answers > 0; n-- {
				e.answers--
				e.write(e.answer)
			}
		}
		if e.pause > 0 {
			e.p.w.At(e.pause, e.receive)
			return
		}
		e.receive()
	})
}

// isCut reports whether something ends the connection, or one of its directions, at a moment that
// does not depend on how much was read by then.
func (p *program) isCut(i int) bool {
	a, b := p.ends[i], p.ends[i^1]
	return p.breaks || a.closes || b.closes
}

// outcome describes how the end finished.
func (e *programEnd) outcome() string {
	return fmt.Sprintf("read %d bytes, then %q; wrote %d of %d, %q", e.read, e.ended, e.pushed, e.written, e.failed)
}

func streamOf(host *Host, packet []byte) string {
	h, _ := offload.Parse(packet)
	return fmt.Sprint(host.name, h.Src, h.SrcPort, h.Dst, h.DstPort)
}
