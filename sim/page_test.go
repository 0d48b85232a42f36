package sim

import (
	"fmt"
	"html"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/sim/internal/page"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

func init() {
	misuse["has its own seed"] = func(t *testing.T) { Run(t, 7, func(*World) {}) }

	// With seed 2 it fails at the first question without an answer, and then goes on.
	misuse["loses a question"] = func(t *testing.T) {
		Test(t, func(w *World) {
			server, client := w.Host("server"), w.Host("client")
			echo(w, server)
			p := probe(w, client, "server:7")
			p.ask(1)
			client.Cable(0).Set(Link{Faults: wrap.Faults{Delay: time.Millisecond, Drop: 0.2}})
			for range 10 {
				if p.ask(1) == 0 && w.Seed() == 2 && !w.T.Failed() {
					fmt.Fprintln(client.Log(), "it gives up")
					w.T.Error("<b>no answer")
				}
			}
			w.Logf("the end")
		})
	}

	misuse["dials wrong addresses"] = func(t *testing.T) {
		Test(t, func(w *World) {
			unrouted := w.Host("old")
			nodes := w.Hosts("node", 2, HostConfig{})
			nodes[0].Net().Dial("tcp", "10.1.0.9:80") // ARP gets no reply
			nodes[1].Net().Dial("tcp", "10.1.0.9:81")
			nodes[1].Net().Dial("tcp", "node1:80")
			unrouted.Net().Dial("tcp", "[2001:db8::1]:82") // no frame is sent
			c := must1(nodes[1].Net().ListenPacket("udp", ":7"))
			for _, to := range []string{"192.0.2.1:53", "10.1.255.255:7", "224.0.0.1:7", "127.0.0.1:7", "10.1.255.254:7", "10.0.0.2:7"} {
				c.WriteTo([]byte("x"), net.UDPAddrFromAddrPort(netip.MustParseAddrPort(to)))
			}
			w.Host("late")
			nodes[1].Logf("it gives up")
			time.Sleep(time.Second)
			w.T.Fail()
		})
	}
}

// hasInOrder fails the test unless a text has the parts in this order.
func hasInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("it lacks %q, or has it too early:\n%s", part, text)
		}
	}
}

// textOfPage runs a child with -sim.report, and returns the page without its markup.
func textOfPage(t *testing.T, what string, args ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "new", "page.html")
	out, _ := child(t, what, append(args, "-sim.report="+file, "-test.timeout=0")...)
	hasInOrder(t, out, "its page: "+file+"\n")
	markup := regexp.MustCompile(`(?s)<style>.*</style>|<[^>]*>`)
	return html.UnescapeString(markup.ReplaceAllString(string(must1(os.ReadFile(file))), ""))
}

func TestPageWithEachFlag(t *testing.T) {
	testenv.FullOnly(t, "a process for each flag")
	dir := t.TempDir()
	list := filepath.Join(dir, "TestChild-seed-2.decisions") // of the first case
	run := []string{"<b>no answer", "set client/eth0 to drop=20%", "lost: drop", "it gives up", "The test has failed.", "the end",
		"Decisions about frames", "lost drop", "#1 UDPclient:", "server:7", "The test: 1", "client: 1", "it gives up"}
	for _, c := range []struct {
		flag string
		want []string
	}{
		{"-sim.seed=2", append(run, "-sim.seed=2")},
		{"-sim.runs=3", append(run, "-sim.seed=2")},
		{"-sim.for=1h -sim.seed=1", append(run, "-sim.seed=2")},
		{"-sim.replay=" + list, append(run, "-sim.replay="+list)},
		{"-sim.shrink=" + list, slices.Concat([]string{"The shrunk run", "<b>no answer", "Decisions about frames: 1\n", "The full run"}, run)},
	} {
		args := []string{c.flag}
		if strings.HasPrefix(c.flag, "-sim.for") {
			args = strings.Fields(c.flag)
		}
		text := textOfPage(t, "loses a question", append(args, "-sim.dir="+dir)...)
		hasInOrder(t, text, append([]string{"TestChild fails with seed 2"}, c.want...)...)
		if strings.Contains(text, "second run") || strings.Contains(text, runner.ReportBegin) {
			t.Errorf("%s: it has more than the error:\n%s", c.flag, text)
		}
	}
}

func TestPageOfOtherEnds(t *testing.T) {
	for _, c := range []struct {
		what, flags string
		want        []string
	}{
		{"loses a question", "-sim.seed=3 -sim.runs=2", []string{"TestChild passes with seed 4", "the end"}},
		{"has its own seed", "-sim.runs=2", []string{"TestChild passes with seed 7"}},
		{"panics in an action", "", []string{"fails with seed 1", "panic: oh", "The test has failed."}},
		{"panics in a goroutine", "-sim.seed=1 -sim.for=1h", []string{"fails with seed 4", "panic: oh", "it ended its process"}},
		{"fails in the second world", "-sim.runs=2", []string{"fails with seed 2", "the seed passed when it was repeated"}},
		{"waits for a mutex", "", []string{"Virtual time stands still", "SYN", "#1 TCP"}},
	} {
		hasInOrder(t, textOfPage(t, c.what, strings.Fields(c.flags)...), c.want...)
	}
	if out, err := child(t, "passes", "-sim.report="+t.TempDir()); err == nil || !strings.Contains(out, "could not be written") {
		t.Errorf("a directory as the file: %v\n%s", err, out)
	}
}

func TestPageHasAddresses(t *testing.T) {
	for _, flag := range []string{"-sim.runs=1", "-sim.for=1h"} { // with the second, a child passes the run as JSON
		text := textOfPage(t, "dials wrong addresses", flag, "-sim.dir="+t.TempDir())
		hasInOrder(t, text,
			"No host has the address 10.1.0.9. Host node1 tried to reach its port 80 at 0.0000 s.",
			"No host has the address 192.0.2.1. Host node2 ", "No host has the address 2001:db8::1. Host old ",
			"The hosts are old (10.0.0.1), late (10.0.0.2), node1 (10.1.0.1), node2 (10.1.0.2).",
			"Messages", "node1 10.1.0.1", "node2 10.1.0.2", "node2 it gives up", "Logs")
		if n := strings.Count(text, "No host has"); n != 3 {
			t.Errorf("%d addresses have no host, want 3:\n%s", n, text)
		}
	}
}

// eventsOf returns the rows of a world's page that are shown at first, and ends its capture.
func eventsOf(w *World) (r page.Run, text string) {
	w.loop.do(func() { r = w.pageRun(w.T, false) })
	for _, e := range r.Events.Items {
		if !e.Minor {
			text += fmt.Sprintf("%s %s>%s %s (%s) arrives=%t\n", e.Kind, e.From, e.To, e.Text, e.Fault, e.Took != 0)
		}
	}
	return r, text
}

// A message has its own receiver and fate, also if the router or a fault has copied its frame.
func TestPageFollowsFrames(t *testing.T) {
	Run(t, 1, func(w *World) {
		hosts := w.Hosts("h", hostsPerNetwork+1, HostConfig{})
		a, b, far := hosts[0], hosts[1], hosts[hostsPerNetwork]
		c := must1(a.Net().ListenPacket("udp", ":7"))
		send := func(to *Host, text string) {
			in := must1(to.Net().ListenPacket("udp", to.Addr().String()+":7"))
			must1(c.WriteTo([]byte(text), in.LocalAddr()))
			time.Sleep(time.Second)
			in.Close()
		}
		send(far, "routed")
		send(b, "near")
		heal := w.Partition(far)
		send(far, "apart")
		heal()
		remove := b.Cable(0).Add(func([]byte, wrap.Dir, time.Time, *rand.Rand) wrap.Verdict { return wrap.Drop })
		send(b, "ruled")
		remove()
		release := w.Hold(a, far)
		send(far, "held")
		release()
		time.Sleep(time.Second)
		_, text := eventsOf(w)
		from, near, routed := a.name+">", b.name, far.name
		hasInOrder(w.T, text,
			"message "+from+routed+` "routed" () arrives=true`, "message "+from+near+` "near" () arrives=true`,
			"action > partition", "message "+from+routed+` "apart" (lost: partition) arrives=false`,
			"message "+from+near+` "ruled" (lost: rule) arrives=false`,
			"message "+from+routed+` "held" (held) arrives=true`, "action > release", "arrival "+from+routed+` "held"`)
	})
}

// An answer through a NAT belongs to the connection of its question, and a packet that it drops ends there.
func TestPageWithANAT(t *testing.T) {
	Run(t, 1, func(w *World) {
		nat, server := w.NAT("home", NATConfig{}), w.Host("server")
		echo(w, server)
		probe(w, nat.Host("laptop"), "server:7").ask(1)
		probe(w, server, "home:7").ask(1)
		probe(w, server, "10.0.255.255:7").ask(1)
		r, text := eventsOf(w)
		hasInOrder(w.T, text, "laptop>server", "server>laptop", "server>home", "(lost: nat: no mapping)", "to 10.0.255.255:7")
		if c := r.Conns.Items[0]; c.Sent != 1 || c.Answered != 1 {
			w.T.Errorf("the first connection: %+v", c)
		}
	})
}

func TestPageCountsConnections(t *testing.T) {
	Run(t, 1, func(w *World) {
		server, client := w.Host("server"), w.Host("client")
		ln := must1(server.Net().Listen("tcp", ":80"))
		c := must1(client.Net().Dial("tcp", "server:80"))
		must1(must1(ln.Accept()).Write([]byte("hello")))
		time.Sleep(time.Second)
		client.Cable(0).Cut()
		must1(c.Write([]byte("GET / HTTP/1.1\r\n\r\n")))
		time.Sleep(time.Millisecond)
		client.Cable(0).Mend()
		time.Sleep(time.Minute / 10)
		c.Read(make([]byte, 5))
		c.Close()
		client.Net().Dial("tcp", "server:81")
		r, text := eventsOf(w)
		hasInOrder(w.T, text, "client>server SYN (", "server>client SYN ACK (", `"hello"`, `"GET / HTTP/1.1"… 18 bytes (lost: cut)`, "FIN", "server>client RST")
		var conns string
		for _, c := range r.Conns.Items {
			conns += fmt.Sprintln(c.To, c.Sent, c.Answered, c.Lost, c.Again, c.State)
		}
		if want := "server:80 18 5 1 1 closed by client\nserver:81 0 0 0 0 reset by server\n"; conns != want {
			w.T.Errorf("the connections are\n%swant\n%s", conns, want)
		}
	})
}

// The page has the end of a run whose capture is too long to be kept.
func TestPageOfALongCapture(t *testing.T) {
	Run(t, 1, func(w *World) {
		w.loop.do(func() {
			w.trace.keepsTail, w.trace.size = true, maxTraceBytes
			for i := range 2*maxTail + 1 {
				w.trace.log(w.loop.now, fmt.Sprint("line ", i))
			}
		})
		r, text := eventsOf(w)
		hasInOrder(w.T, r.Note+text, "is missing here", fmt.Sprint("line ", 2*maxTail))
	})
}
