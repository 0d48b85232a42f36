package ringtailtest

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// text returns a table of the last packets of the trace, or "" if there are none. names has the name of
// each station. It stops the trace.
func (t *trace) text(names []string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.end.IsZero() { // by a panic or a hang
		t.end = time.Now()
	}
	if len(t.packets) == 0 {
		return ""
	}
	t.forget()
	lines := slices.Collect(strings.Lines(t.table(t.packets, names)))
	for i, p := range slices.Backward(t.packets) {
		if p.skipped > 0 {
			lines = slices.Insert(lines, i, fmt.Sprintf("… (packets not shown: %d)\n", p.skipped))
		}
	}
	verdict := "has failed, at or before this time"
	if t.isClean {
		verdict = "has ended"
	}
	return strings.Join(lines, "") + t.timeText(t.end) + "  the test " + verdict + "\n"
}

// evidence is text for the summary of a search, which has room for only a few packets. It describes
// the losses and the cuts, each by "" if there were none.
func (t *trace) evidence(names []string) (lost, cut string) {
	const shown = 4 // even, so that the parts of a segment stay together
	t.mu.Lock()
	defer t.mu.Unlock()
	describe := func(count int, format string, isShown func(packet) bool) string {
		if count == 0 {
			return ""
		}
		text := fmt.Sprintf(format, count)
		some := slices.DeleteFunc(slices.Clone(t.packets), func(p packet) bool { return !isShown(p) })
		if len(some) == 0 {
			return text
		}
		return text + ", most recently:\n" + indent(t.table(some[max(len(some)-shown, 0):], names))
	}
	return describe(t.total.lost, "perhaps a lost packet; before the failure, the network lost %d of them", func(p packet) bool { return p.harm != "" }),
		describe(t.total.cut, "perhaps a message that arrived in parts; before the failure, the link cut %d of the segments", func(p packet) bool { return p.part != 0 })
}

func (t *trace) table(packets []packet, names []string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, p := range packets {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", t.timeText(p.sent), p.id.flow.text(names), p.fateText(t.end), p.contentText())
	}
	w.Flush()
	return b.String()
}

func (t *trace) timeText(at time.Time) string { return fmt.Sprintf("%.6fs", at.Sub(t.start).Seconds()) }

// text returns the sender and the receiver.
func (f flow) text(names []string) string {
	name := func(station byte) string {
		if i := int(station) - 1; i >= 0 && i < len(names) {
			return names[i]
		}
		return fmt.Sprint("10.0.0.", station)
	}
	from, to := name(f.from), name(f.to)
	if f.isToAll {
		to = "all"
	}
	if f.proto != iphdr.TCP && f.proto != iphdr.UDP {
		return from + " > " + to
	}
	return fmt.Sprintf("%s:%d > %s:%d", from, f.fromPort, to, f.toPort)
}

// fateText says what has happened to the packet until end. It is empty if the packet has simply arrived.
func (p *packet) fateText(end time.Time) string {
	var notes []string
	note := func(applies bool, text string) {
		if applies {
			notes = append(notes, text)
		}
	}
	note(p.isRetransmitted, "retransmitted by TCP")
	note(p.part != 0, fmt.Sprintf("cut %d/2", p.part))
	note(p.isDuplicated, "duplicated")
	note(p.isReordered, "reordered")
	note(p.harm != "", p.harm)
	note(p.harm == "" && (p.arrives.IsZero() || p.arrives.After(end)), "still in flight")
	return strings.Join(notes, ", ")
}

// contentText returns the kind of the packet, and its data.
func (p *packet) contentText() string {
	const unreachable = 3
	switch proto := p.id.flow.proto; {
	case proto == 0:
		return fmt.Sprintf("a fragment of %d bytes", p.size)
	case proto == iphdr.ICMP && p.flags == unreachable:
		return "ICMP unreachable"
	case proto == iphdr.ICMP:
		return fmt.Sprint("ICMP type ", p.flags)
	case proto == iphdr.UDP:
		return "UDP " + p.dataText()
	case p.flags&rst != 0:
		return "RST (refuse or abort)"
	case p.flags&(syn|ack) == syn:
		return "SYN (dial)"
	case p.flags&syn != 0:
		return "SYN-ACK"
	case p.flags&fin != 0 && p.size == 0:
		return "FIN (close)"
	case p.flags&fin != 0:
		return p.dataText() + " and FIN (close)"
	case p.laterACKs > 0:
		return fmt.Sprintf("ACK, and %d more after it", p.laterACKs)
	case p.size == 0:
		return "ACK"
	}
	return p.dataText()
}

// dataText returns the data, quoted if it is text and otherwise in hex. Of long data it shows both
// ends, and the length.
func (p *packet) dataText() string {
	head, tail := p.head[:min(p.size, len(p.head))], p.tail[:min(p.size, len(p.tail))]
	if hidden := p.size - len(head); hidden <= len(tail) {
		whole := string(head) + string(tail[len(tail)-hidden:])
		switch {
		case isText(whole):
			return fmt.Sprintf("%q", whole)
		case len(whole) <= 2*hexBytes:
			return fmt.Sprintf("hex % x", whole)
		}
	} else if isText(string(head)) && isText(string(tail)) {
		return fmt.Sprintf("%q … %q (%d bytes)", head, tail, p.size)
	}
	return fmt.Sprintf("hex % x … % x (%d bytes)", head[:hexBytes], tail[len(tail)-hexBytes/2:], p.size)
}

// hexBytes is how much of the beginning of long binary data fits into a line.
const hexBytes = 12

// isText reports whether data is printable UTF-8, except for a character that is cut off at either end.
func isText(data string) bool {
	whole := data
	for i := 1; i < utf8.UTFMax && data != "" && !utf8.RuneStart(data[0]); i++ {
		data = data[1:]
	}
	for i, r := range data {
		if !utf8.FullRuneInString(data[i:]) {
			return i > 0
		}
		if r == utf8.RuneError || !unicode.IsGraphic(r) && !strings.ContainsRune("\t\r\n", r) {
			return false
		}
	}
	return data != "" || whole == ""
}
