package sim

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
	"github.com/ringtail-net/ringtail/sim/internal/page"
	"github.com/ringtail-net/ringtail/sim/internal/recent"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// A pageState has what a world records for -sim.report only. Its methods do nothing if it is nil.
type pageState struct {
	failure atomic.Pointer[page.Line] // the moment that the page is about; nil: the test has not failed
	strays  strays

	// save is a field, so that only runIn refers to package html/template. Otherwise programs with
	// worlds of New would link it, and its reflection makes the linker keep all exported methods.
	save func(output string) string
}

// ErrorfAt is like T.Errorf, for an error that is detected after it happened, for example by a
// check at the end of the test. when is a value from [World.Now]. The page written by -sim.report
// shows the messages around the time of the first such error. Any goroutine in a world of [Test]
// may call ErrorfAt.
func (w *World) ErrorfAt(when time.Time, format string, args ...any) {
	w.T.Helper()
	text := fmt.Sprintf(format, args...)
	if w.test.page != nil {
		first, _, _ := strings.Cut(text, "\n")
		w.test.page.failure.CompareAndSwap(nil, &page.Line{At: when.Sub(w.loop.begin), Text: first})
	}
	w.T.Error(text)
}

// abort writes the page of a run that is about to end its process.
func (p *pageState) abort(why string) {
	if p != nil {
		fmt.Fprintln(os.Stderr, strings.TrimSpace(p.save(why)))
	}
}

// startPage makes a world record for -sim.report, if its run may get the page.
func (w *World) startPage(t *testing.T) {
	if runner.WantsPage() {
		w.test.page = &pageState{strays: strays{}, save: func(output string) string {
			data := w.pageRun(t, true)
			data.Output = output
			return w.test.run.FailedPage(t, data)
		}}
		w.trace.keepsTail = true
	}
}

// pageRun returns the data of a world's page, without the test's output. The event loop has ended, or
// does not run meanwhile.
func (w *World) pageRun(t *testing.T, failed bool) page.Run {
	r := page.Run{Test: t.Name(), Seed: w.seed, Failed: failed, Command: runner.RepeatCommand(t, w.seed)}
	if w.test.own.hasHost() {
		r.Note = "This page has no frames: " + runner.UsePcap + "."
		r.Decisions = decisionLines(w.decisions, page.AtEnd)
		return r
	}
	r.Identity = fmt.Sprintf("%s (%s)", w.trace.identity(), runner.Versions())
	if tail := w.trace.tail; tail.Dropped() > 0 {
		r.Note = fmt.Sprintf("The capture was too long to be kept: a part before %v is missing here.", time.Duration(tail.Items[0].when))
	}
	var failure *page.Line
	if failed {
		failure = cmp.Or(w.test.page.failure.Load(), &page.Line{At: page.AtEnd})
	}
	l := page.NewTimeline(w.actions.Items, failure)
	w.readTrace(l)
	l.Finish(&r)
	r.Decisions, r.Hosts = decisionLines(w.decisions, r.End), w.topology.pageHosts()
	if w.test.page != nil {
		r.Strays = w.test.page.strays.list(w)
	}
	return r
}

// blocksOfPage returns the blocks that were kept, and then the last ones of a capture that is too long.
func (t *trace) blocksOfPage() iter.Seq[*capture] {
	return blocks(append(slices.Clip(t.kept), t.tail.Items)...)
}

// readTrace passes the blocks of the capture to a timeline.
func (w *World) readTrace(l *page.Timeline) {
	ports, loopbacks, isHost := map[int32]*port{}, map[int32]*Host{}, map[string]bool{}
	for _, h := range w.topology.hosts {
		isHost[h.name] = true
		if h.loopbackID != 0 {
			loopbacks[int32(h.loopbackID)] = h
		}
		for _, p := range h.ports {
			ports[int32(p.captureID)] = p
		}
	}
	output := w.output.lines()
	logUntil := func(at time.Duration) {
		for ; len(output) > 0 && output[0].At <= at; output = output[1:] {
			l.Log(output[0].host, output[0].Line)
		}
	}
	defer logUntil(page.AtEnd)
	for c := range w.trace.blocksOfPage() {
		logUntil(time.Duration(c.when))
		p, f := ports[c.iface], page.Frame{At: time.Duration(c.when), Number: c.frame, Data: c.data, Note: c.note}
		if p != nil {
			f.Host = p.host.name
		}
		switch {
		case c.declares:
		case c.iface == logInterface:
			host, text, found := strings.Cut(c.note, ": ")
			if !found || !isHost[host] {
				host, text = "", c.note
			}
			l.Log(host, page.Line{At: f.At, Text: text})
		case loopbacks[c.iface] != nil:
			f.Host = loopbacks[c.iface].name
			l.SendLocal(f)
		case p == nil: // of a NAT
			l.Note(f)
		case c.dir == pcapng.Out:
			l.Send(f, w.topology.addressee(c.data), isAddressResolution(c.data))
		case hal.MAC(c.data) != p.mac && w.topology.addressee(c.data) != f.Host: // a copy of a flooded frame
		case c.dir == pcapng.In:
			l.Arrive(f)
		default:
			l.Note(f)
		}
	}
}

// addressee returns the name of the host or NAT that has the destination of an IP or ARP packet, or "".
func (t *topology) addressee(data []byte) string {
	h, _ := offload.Parse(data)
	if h.EtherType == etherTypeARP && len(data) >= arpEnd {
		h.Dst = netip.AddrFrom4([4]byte(data[arpTarget+6 : arpEnd]))
	}
	if at := t.hostPorts[h.Dst]; at != nil {
		return at.owner()
	}
	return ""
}

// decisionLines returns the last decisions up to a time, for a page.
func decisionLines(log *decision.Log, until time.Duration) (lines recent.List[page.Line]) {
	for d := range log.All {
		if d.When() <= until && (!d.IsStall() || log.ReplaysStalls()) { // a seed has too many stalls
			_, text, _ := strings.Cut(d.String(), " ") // without the time
			lines.Add(page.Line{At: d.When(), Text: text}, page.MaxListed)
		}
	}
	return lines.Cut(page.MaxListed)
}
