package script

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A mutant is a script with a wrong value in one field of a line.
type mutant struct {
	what string
	make func(*step)
}

// mutants returns the possible mutants of a line that expects something.
func mutants(s *Script, st *step) (ms []mutant) {
	add := func(what string, f func(*step)) { ms = append(ms, mutant{what, f}) }
	late := func(st *step) {
		st.when.from, st.when.to = st.when.from+5*time.Millisecond, st.when.to+5*time.Millisecond
	}
	switch p := st.packet; {
	case st.call != nil:
		return callMutants(st.call)
	case p == nil || p.in:
		return nil
	case !st.when.any && st.when.from == st.when.to:
		add("time", late)
	}
	p := st.packet
	if p.proto == protoTCP && !p.flagsAny {
		add("flags", func(st *step) { st.packet.flags ^= flagPSH })
		add("flags", func(st *step) { st.packet.flags ^= flagFIN })
	}
	fields := func(p *packet) map[string]*num {
		return map[string]*num{
			"seq": &p.seq, "ack": &p.ack, "win": &p.win, "length": &p.size, "ttl": &p.ip.ttl, "df": &p.ip.df, "fragment": &p.ip.frag,
			"type": &p.icmp.typ, "code": &p.icmp.code, "id": &p.icmp.id, "icmp seq": &p.icmp.seq, "protocol": &p.ip.next,
		}
	}
	for name, n := range fields(p) {
		// The script may give the host's first SYN any number.
		first := name == "seq" && p.flags&flagSYN != 0 && s.firstStep(p.conversation) == st.line
		if n.known() && !first {
			add(name, func(st *step) { fields(st.packet)[name].v++ })
		}
	}
	if m := messageOf(p.proto, p.icmp.typ.v, p.icmp.code.v); m != nil && m.field != "" && p.icmp.mtu.known() {
		add("mtu", func(st *step) { st.packet.icmp.mtu.v++ })
	}
	for i, o := range withoutPadding(p.options) {
		add("option is missing", func(st *step) { st.packet.options = slices.Delete(withoutPadding(st.packet.options), i, i+1) })
		if o.v.known() {
			add("option", func(st *step) { st.packet.options = withoutPadding(st.packet.options); st.packet.options[i].v.v++ })
		}
		if o.val.known() {
			add("timestamp", func(st *step) { st.packet.options = withoutPadding(st.packet.options); st.packet.options[i].val.v++ })
		}
		for j := range o.blocks {
			add("block", func(st *step) {
				st.packet.options = withoutPadding(st.packet.options)
				b := slices.Clone(st.packet.options[i].blocks)
				b[j][1].v++
				st.packet.options[i].blocks = b
			})
		}
	}
	if p.hasOptions {
		add("one option more", func(st *step) {
			st.packet.options = append(slices.Clone(st.packet.options), option{kind: optMSS, v: given(1)})
		})
	}
	if len(p.data.data) > 0 {
		add("payload", func(st *step) {
			d := slices.Clone(st.packet.data.data)
			d[len(d)-1] ^= 1
			st.packet.data.data = d
		})
	}
	return ms
}

// firstStep returns the line of the host's first SYN of a conversation.
func (s *Script) firstStep(conversation string) int {
	for _, st := range s.steps {
		if p := st.packet; p != nil && !p.in && p.proto == protoTCP && p.conversation == conversation && p.flags&flagSYN != 0 {
			return st.line
		}
	}
	return 0
}

func callMutants(c *call) (ms []mutant) {
	add := func(what string, f func(*step)) { ms = append(ms, mutant{what, f}) }
	if c.hasEnd {
		add("end", func(st *step) { st.call.end += 5 * time.Millisecond })
	}
	switch {
	case c.want.any, c.name == "socket", c.name == "accept", c.waited:
	case c.want.errno != "":
		add("errno", func(st *step) { st.call.want.errno = "ENETRESET" })
		add("no errno", func(st *step) { st.call.want = result{at: st.call.want.at, n: 77} })
	case c.name == "wait":
		add("result", func(st *step) { st.call.want.n += 1000 })
	default:
		add("result", func(st *step) { st.call.want.n++ })
		add("errno instead", func(st *step) { st.call.want.errno = "EPERM" })
	}
	if a := c.arg(0); strings.HasPrefix(c.name, "re") && a.kind == argData && !c.waited && c.want.errno == "" {
		add("bytes", func(st *step) {
			st.call.args = slices.Clone(st.call.args)
			d := slices.Clone(st.call.args[0].data)
			d[0] ^= 1
			st.call.args[0].data = d
		})
	}
	return ms
}

// with returns a copy of the script with a mutant of one step.
func (s *Script) with(i int, m mutant) *Script {
	c := *s
	c.steps = slices.Clone(s.steps)
	st := &c.steps[i]
	if st.packet != nil {
		p := *st.packet
		p.options = slices.Clone(p.options)
		st.packet = &p
	}
	if st.call != nil {
		k := *st.call
		st.call = &k
	}
	m.make(st)
	return &c
}

// quick lists the scripts that are tested in every run. Together they have all kinds of lines.
var quick = []string{
	"tcp/handshake/active.pkt", "tcp/sack/receiver-blocks.pkt", "tcp/close/half-close.pkt", "tcp/close/linger-waits.pkt",
	"gvisor/zero-window-probes.pkt", "tcp/options/timestamps.pkt", "tcp/segments/reassembly.pkt", "tcp/timers/keepalive.pkt",
	"udp/echo.pkt", "udp/fragments-out.pkt", "icmp/echo.pkt", "icmp/tcp-host-unreachable-syn.pkt", "link/arp.pkt",
	"ipv6/neighbor-discovery.pkt", "ipv6/unknown-next-header.pkt", "sockets/tokens.pkt", "sockets/two-connections.pkt", "sockets/bind-in-use.pkt",
}

// Scripts detect every wrong value, and report the line that has it. The short form tries each kind of wrong value once
// a script.
func TestMutants(t *testing.T) {
	eachScript(t, func(name string, src []byte) {
		if hasChanged(name) || (!testenv.Long() && !slices.Contains(quick, name)) {
			return
		}
		t.Run(strings.TrimSuffix(name, ".pkt"), func(t *testing.T) {
			t.Parallel()
			s, err := Parse(name, src)
			if err != nil {
				t.Fatal(detail(err))
			}
			tried, seen := 0, map[string]bool{}
			for i := range s.steps {
				for _, m := range mutants(s, &s.steps[i]) {
					if testing.Short() && seen[m.what] {
						continue
					}
					seen[m.what] = true
					tried++
					if why := s.survives(i, m); why != "" {
						t.Errorf("line %d with another %s: %s\n\t%s", s.steps[i].line, m.what, why, s.lines[s.steps[i].line-1])
					}
				}
			}
			t.Logf("%d mutants", tried)
			if tried < 3 {
				t.Errorf("only %d mutants: the script expects next to nothing", tried)
			}
		})
	})
}

// survives returns "" if a mutant was detected in its line, and otherwise the reason why not.
func (s *Script) survives(i int, m mutant) string {
	_, err := s.with(i, m).Run(Options{})
	var e *Error
	switch {
	case err == nil:
		return "the script passes"
	case !errors.As(err, &e):
		return fmt.Sprintf("no error of a line: %v", err)
	case e.Line != s.steps[i].line:
		return fmt.Sprintf("the error is in line %d: %v", e.Line, e)
	case e.Col < 1 || e.Col > len(e.Text):
		return fmt.Sprintf("the error is in column %d of %d", e.Col, len(e.Text))
	}
	return ""
}

// A missing packet and an unexpected one are errors, too.
func TestMissingAndUnexpected(t *testing.T) {
	const base = `+0 socket(..., SOCK_DGRAM, IPPROTO_UDP) = 3
+0 bind(3, ..., ...) = 0
+0 sendto(3, ..., 10) = 10
+0 UDP > len 10
+.5 sendto(3, ..., 20) = 20
+0 UDP > len 20
`
	for _, c := range []struct {
		name, from, to string
		line           int
		want           string
	}{
		{"as it is", "", "", 0, ""},
		{"not expected", "+0 UDP > len 10\n", "", 5, "the length differs: expected 20, seen 10"},
		{"not expected at the end", "+0 UDP > len 20\n", "", 5, "behind this line the host has sent"},
		{"never sent", "+0 UDP > len 20\n", "+0 UDP > len 20\n+0 UDP > len 30\n", 7, "the host has sent nothing until"},
		{"another flow", "+0 UDP > len 20\n", "flow b remote :7\n+0 UDP b > len 20\n", 7, "it belongs to another flow"},
		{"another protocol", "+0 UDP > len 20\n", "+0 ICMP > unreachable port\n", 6, "the protocol differs: expected ICMP, seen UDP"},
	} {
		text := base
		if c.from != "" {
			text = strings.Replace(base, c.from, c.to, 1)
		}
		s, err := Parse(c.name, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.Run(Options{})
		var e *Error
		switch errors.As(err, &e); {
		case c.line == 0 && err == nil:
		case e == nil || e.Line != c.line || !strings.Contains(e.Msg, c.want):
			t.Errorf("%s: %v, want line %d: %s", c.name, err, c.line, c.want)
		}
	}
}
