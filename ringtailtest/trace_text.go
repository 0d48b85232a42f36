package ringtailtest

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// text returns a table of the last packets of the trace, or "" if there are none. names has the name of
// each station. The trace has stopped, or the test has failed.
func (t *trace) text(names []string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasStopped(time.Now())
	if len(t.packets) == 0 {
		return ""
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	last := t.packets[max(len(t.packets)-tracedPackets, 0):]
	if earlier := t.total.added - len(last); earlier > 0 {
		fmt.Fprintf(table, "(%d earlier packets; with those below, %d were lost)\n", earlier, t.total.lost)
	}
	since := func(at time.Time) string { return fmt.Sprintf("%.6fs", at.Sub(t.start).Seconds()) }
	for _, p := range last {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", since(p.sent), p.id.flow.text(names), p.fateText(t.end), p.contentText())
	}
	if t.isClean {
		fmt.Fprintf(table, "%s\tthe test has ended\n", since(t.end))
	} else {
		fmt.Fprintf(table, "%s\tthe test has failed by now\n", since(t.end))
	}
	table.Flush()
	return b.String()
}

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
	note(p.isRetransmitted, "retransmitted")
	note(p.part != 0, fmt.Sprintf("cut %d/2", p.part))
	note(p.isDuplicated, "duplicated")
	note(p.isReordered, "reordered")
	note(p.harm != "", p.harm)
	note(p.harm == "" && (p.arrives.IsZero() || p.arrives.After(end)), "hasn't arrived")
	return strings.Join(notes, ", ")
}

// contentText returns the kind of the packet, and its data.
func (p *packet) contentText() string {
	const ack, unreachable = 0x10, 3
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
