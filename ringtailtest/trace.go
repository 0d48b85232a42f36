package ringtailtest

import (
	"slices"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
)

// The report of a failure shows the last tracedPackets. A test may notice the harm of a loss much
// later, so the report also has the last tracedLosses before those, each with the afterLoss packets
// that show how the program has reacted.
const (
	tracedPackets = 16
	tracedLosses  = 3
	afterLoss     = 2

	maxPackets = 3 * tracedPackets // until the next call of forget
)

// A trace follows the packets of a run until its first failure, and keeps the last few.
//
// A frame passes the faults of its sender, those of the link, and those of its receiver. The first
// step adds a packet to the trace, and the others record what becomes of it. Bare ACKs would crowd
// out the rest, so they are added only when they come to harm.
type trace struct {
	hasFailed func() bool
	start     time.Time

	mu      sync.Mutex
	packets []packet        // the oldest first; see forget
	sentTo  map[flow]uint32 // the sequence number after the highest that each flow of TCP has sent
	total   tally
	end     time.Time // when the failure was noticed, or the run ended; zero until then
	isClean bool      // the run has ended without a failure so far
}

// A tally counts the packets of a whole run.
type tally struct{ lost, cut int }

func newTrace(hasFailed func() bool) *trace {
	return &trace{hasFailed: hasFailed, start: time.Now(), sentTo: map[flow]uint32{}}
}

// A step is a place on a frame's path where faults apply.
type step int

const (
	atSender step = iota
	onLink
	atReceiver
)

// watchHost is told what a host's own faults and the partitions do to each frame.
func (t *trace) watchHost(frame []byte, dir wrap.Dir, now time.Time, fate wrap.Fate) {
	if dir == wrap.Tx {
		t.watch(atSender, frame, now, &fate)
	} else {
		t.watch(atReceiver, frame, now, &fate)
	}
}

// watchLink is told what the link does to each frame. Its faults apply only when the frame is sent.
func (t *trace) watchLink(frame []byte, dir wrap.Dir, now time.Time, fate wrap.Fate) {
	if dir == wrap.Tx {
		t.watch(onLink, frame, now, &fate)
	}
}

// watch records one step of a frame. Passing tests pay for it too, so it must not allocate.
func (t *trace) watch(at step, frame []byte, now time.Time, fate *wrap.Fate) {
	var h header
	if !h.parse(frame) || h.isBareACK() && !isHarmful(fate) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hasStopped(now) {
		return
	}
	if isHarmful(fate) {
		t.total.lost++
	}
	switch {
	case h.isBareACK():
		t.addACK(&h, frame, now, fate)
	case at == atSender && t.isProbe(&h):
	case at == atSender:
		t.add(&h, frame, now).suffer(fate)
	default:
		i := t.index(&h.id, now)
		if i < 0 { // later packets have taken its place
			return
		}
		if at == onLink {
			t.noteCut(i, &h, frame)
		} else if !isHarmful(fate) {
			t.packets[i].arrives = fate.At
		}
		t.packets[i].suffer(fate)
	}
}

// isHarmful reports whether a frame with this fate is of no use to its receiver.
func isHarmful(fate *wrap.Fate) bool { return fate.Lost != wrap.Arrives || fate.Flip != 0 }

// hasStopped reports whether the trace is complete. Package testing doesn't announce a failure, so
// each packet has to ask. t.mu must be held.
func (t *trace) hasStopped(now time.Time) bool {
	if t.end.IsZero() && t.hasFailed() {
		t.end = now
	}
	return !t.end.IsZero()
}

// stopIfFailed notes the time of a failure that no packet has followed.
func (t *trace) stopIfFailed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasStopped(time.Now())
}

// stop completes the trace.
func (t *trace) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); !t.hasStopped(now) {
		t.end, t.isClean = now, true
	}
}

// add appends a packet that is being sent.
func (t *trace) add(h *header, frame []byte, now time.Time) *packet {
	if len(t.packets) >= maxPackets {
		t.forget()
	}
	t.packets = append(t.packets, packet{sent: now, isRetransmitted: t.isRetransmission(h)})
	p := &t.packets[len(t.packets)-1]
	p.keep(h, frame)
	return p
}

// forget drops the packets that a report doesn't show.
func (t *trace) forget() {
	var isShown [2 * maxPackets]bool // the link may have cut each packet in two
	recent := len(t.packets) - tracedPackets
	for i, losses := len(t.packets)-1, 0; i >= 0; i-- {
		if p := &t.packets[i]; i < recent && losses < tracedLosses && p.harm != "" && !p.isBareACK() {
			losses++
			for j := i; j <= i+afterLoss; j++ {
				isShown[j] = true
			}
		}
	}
	kept, skipped := t.packets[:0], 0
	for i, p := range t.packets {
		if i < recent && !isShown[i] {
			skipped += p.skipped + 1
			continue
		}
		p.skipped += skipped
		kept, skipped = append(kept, p), 0
	}
	t.packets = kept
}

// isRetransmission reports whether a segment begins with something that has been sent before. It
// must be called once for each segment.
func (t *trace) isRetransmission(h *header) bool {
	end := h.endSeq()
	if end == h.id.number {
		return false
	}
	highest, isKnown := t.sentTo[h.id.flow]
	isOld := isKnown && int32(h.id.number-highest) < 0
	if h.flags&syn != 0 { // a new connection on the same ports may start anywhere
		isOld = isKnown && end == highest
	}
	if !isOld || int32(end-highest) > 0 {
		t.sentTo[h.id.flow] = end
	}
	return isOld
}

// isProbe reports whether a segment only asks for an ACK. gVisor's TCP repeats the last sequence number
// with a byte of garbage to probe a zero window, which would look like a retransmission of other data.
func (t *trace) isProbe(h *header) bool {
	return h.size == 1 && h.flags == ack && h.isTCP() && t.sentTo[h.id.flow] == h.endSeq()
}

// addACK appends a bare ACK that has come to harm. A series of them takes one line, because a test
// that hangs loses keep-alives for an hour.
func (t *trace) addACK(h *header, frame []byte, now time.Time, fate *wrap.Fate) {
	if last := len(t.packets) - 1; last >= 0 && t.packets[last].isBareACK() {
		t.packets[last].laterACKs++
		return
	}
	t.add(h, frame, now).suffer(fate)
}

// index returns the index of the packet with this ID that takes its next step now, or -1. That is the
// newest one that is due, because older ones went to a closed host. If none is due, SetFaults has
// shortened a delay, so it is the oldest.
func (t *trace) index(id *packetID, now time.Time) (found int) {
	found = -1
	for i := len(t.packets) - 1; i >= 0; i-- {
		if p := &t.packets[i]; p.id.number == id.number && p.id == *id && p.harm == "" && p.arrives.IsZero() {
			if found = i; !p.due.After(now) {
				break
			}
		}
	}
	return found
}

// noteCut compares packet i with its frame on the link. If the frame is shorter, the link has cut
// the segment, so the packet becomes two. The frame of the second part follows at once.
func (t *trace) noteCut(i int, h *header, frame []byte) {
	if p := &t.packets[i]; p.part == 0 && h.size < p.size {
		rest := *p
		p.part, rest.part, rest.id.number, rest.skipped = 1, 2, h.endSeq(), 0
		t.packets = slices.Insert(t.packets, i+1, rest)
		t.total.cut++
	}
	if p := &t.packets[i]; p.part != 0 {
		p.keep(h, frame)
	}
}
