package tcpflow

import (
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// blockedFlows are the flows that have segments for which their device had no room. All flows of a host may be blocked at
// once, as when it sends one message to all its clients. So a turn tries only the first ones of each device.
type blockedFlows struct {
	lines []*line // one for each device that has ever been full
	n     int     // the flows in all of them
}

// A line has the flows that wait for one device. A flow that has sent something goes to the end.
type line struct {
	roster.List[Flow]
	bridge *bridge.Bridge
	epoch  uint64            // Set.epoch when all of them were last tried
	trying roster.Walk[Flow] // of send, which must not allocate
}

// block puts a flow into the line of its device. It keeps its place there, unless it has just sent something.
func (b *blockedFlows) block(f *Flow, sent bool) {
	br := f.path.Bridge()
	if f.blocked = true; !sent && f.line != nil && f.line.bridge == br {
		return
	}
	b.remove(f)
	i := slices.IndexFunc(b.lines, func(l *line) bool { return l.bridge == br })
	if i < 0 {
		i, b.lines = len(b.lines), append(b.lines, &line{bridge: br})
	}
	f.line = b.lines[i]
	f.line.Add(&f.inLine, f)
	b.n++
}

func (b *blockedFlows) remove(f *Flow) {
	if f.line != nil {
		f.line.Remove(&f.inLine)
		f.line = nil
		b.n--
	}
}

// send lets the flows of each line send until the device is full again, and reports whether one has sent something. After
// a change of the routes it tries all of them, because some may have another device now.
func (b *blockedFlows) send(need tcpconn.AckNeed, epoch uint64) (sent bool) {
	for _, l := range b.lines {
		w := &l.trying
		w.Begin(&l.List)
		for f := w.Next(); f != nil; f = w.Next() {
			if f.send(need) {
				sent = true
				f.notify()
			}
			if !f.blocked {
				b.remove(f)
			} else if f.line == l && l.epoch == epoch {
				break
			}
		}
		w.Stop()
		l.epoch = epoch
	}
	return sent
}
