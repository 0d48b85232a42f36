package ringtailtest_test

import (
	"io"
	"net"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// A talk is a connection from the host "client" to port 7 of the host "server", which never reads.
type talk struct {
	net.Conn
	network        *ringtailtest.Network
	client, server *ringtail.Host
}

// send writes a message, and gives it a tenth of a second to arrive.
func (k talk) send(message string) {
	io.WriteString(k, message)
	time.Sleep(100 * time.Millisecond)
}

// failAfter returns a test that fails after f has talked on a link.
func failAfter(link ringtailtest.Link, proto string, f func(*testing.T, talk)) func(*testing.T) {
	return func(t *testing.T) {
		link.Run(t, func(t *testing.T, n *ringtailtest.Network) {
			k := talk{network: n, server: n.Host("server"), client: n.Host("client")}
			_, err := k.server.Net().Listen("tcp", ":7")
			check(t, err)
			_, err = k.server.Net().ListenPacket("udp", ":7")
			check(t, err)
			k.Conn, err = k.client.Net().Dial(proto, "server:7")
			check(t, err)
			defer k.Close()
			f(t, k)
			t.Fail()
		})
	}
}

func sending(link ringtailtest.Link, proto string, messages ...string) func(*testing.T) {
	return failAfter(link, proto, func(_ *testing.T, k talk) {
		for _, m := range messages {
			k.send(m)
		}
	})
}

// lines returns a pattern for consecutive lines from the client to the server.
func lines(patterns ...string) (all string) {
	for _, p := range patterns {
		all += ` +\d+\.\d{6}s +client:\d+ > server:7 +` + p + `\n`
	}
	return all
}

const failed = ` +\S+ +the test has failed, at or before this time\n`

var (
	perfect = ringtailtest.Link{}
	near    = ringtailtest.Link{Faults: "delay=1ms"}
)

var reports = []mistake{
	{"text", `the link has delay=1ms.\n.*\n` + lines(`SYN \(dial\)`) + `.* server:7 > client:\d+ +SYN-ACK\n` + lines(`"grüße\\r\\n"`) + failed,
		sending(near, "tcp", "grüße\r\n")},
	{"binary", `the link has no faults(?s:.*)` + lines(`hex 00 00 00 07 61`, `hex ff fe`), sending(perfect, "tcp", "\x00\x00\x00\x07a", "\xff\xfe")},
	{"long", lines(`"GET a{36}" … "a{14}\\r\\n" \(106 bytes\)`, `"GET a{46}"`, `hex 01( 00){11} …( 00){5} 02 \(52 bytes\)`),
		sending(near, "tcp", "GET "+strings.Repeat("a", 100)+"\r\n", "GET "+strings.Repeat("a", 46), "\x01"+strings.Repeat("\x00", 50)+"\x02")},
	{"cut", `cuts each TCP segment in two(?s:.*)` + lines(`cut 1/2 +"a"`, `cut 2/2 +"b"`, `"c"`) + failed,
		sending(ringtailtest.Link{Split: true}, "tcp", "ab", "c")},
	{"lost on the link", lines(`LOST +UDP "a"`), sending(ringtailtest.Link{Faults: "drop=99%"}, "udp", "a")},
	{"lost in a burst", lines(`LOST +UDP "a"`), sending(ringtailtest.Link{Faults: "drop=100%"}, "udp", "a")},
	{"lost in a queue", lines(`UDP "a"`, `LOST in a full queue +UDP "b"`), failAfter(ringtailtest.Link{Faults: "rate=1mbit,queue=1"}, "udp", func(_ *testing.T, k talk) {
		io.WriteString(k, "a")
		k.send("b")
	})},
	{"lost by the sender", lines(`LOST +"a"`) + `(` + lines(`retransmitted by TCP, LOST +"a"`) + `)+` + lines(`retransmitted by TCP +"a"`) + failed,
		failAfter(near, "tcp", func(_ *testing.T, k talk) {
			k.client.SetFaults("drop=100%")
			io.WriteString(k, "a")
			time.Sleep(time.Second)
			k.client.SetFaults("off")
			time.Sleep(5 * time.Second)
		})},
	{"lost in a partition", lines(`LOST +UDP "a"`), failAfter(near, "udp", func(_ *testing.T, k talk) {
		k.network.PartitionGroups([]string{"client"}, []string{"server"})
		k.send("a")
	})},
	{"lost ACK", lines(`"a"`) + `.* server:7 > client:\d+ +LOST +ACK`, failAfter(near, "tcp", func(_ *testing.T, k talk) {
		k.server.SetFaults("drop=100%,dir=tx")
		k.send("a")
	})},
	{"lost keep-alives", lines(`(retransmitted by TCP +)?"a"`) + `.*LOST +ACK, and \d+ more after it\n` + failed, failAfter(ringtailtest.Link{Faults: "drop=20%"}, "tcp", func(_ *testing.T, k talk) {
		k.send("a")
		time.Sleep(50 * time.Minute)
	})},
	{"probes of a zero window", `"a+"( \(\d+ bytes\))?\n` + failed, once(func(t *testing.T, n *ringtailtest.Network) {
		n.Host("server").Net().Listen("tcp", ":7")
		c, err := n.Open(ringtail.Config{Name: "client", TCP: "gvisor"}).Net().Dial("tcp", "server:7")
		check(t, err)
		c.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(c, strings.Repeat("a", 8<<20))
		t.Fail()
	})},
	{"corrupted", lines(`CORRUPTED +UDP "a"`), sending(ringtailtest.Link{Faults: "corrupt=100%"}, "udp", "a")},
	{"duplicated", lines(`duplicated, reordered +UDP "a"`), sending(ringtailtest.Link{Faults: "dup=100%,reorder=100%"}, "udp", "a")},
	{"on its way", lines(`still in flight +UDP "a"`), sending(ringtailtest.Link{Faults: "delay=1s"}, "udp", "a")},
	{"equal packets", lines(`UDP "a"`, `still in flight +UDP "a"`), failAfter(ringtailtest.Link{Faults: "delay=1s"}, "udp", func(_ *testing.T, k talk) {
		io.WriteString(k, "a")
		time.Sleep(500 * time.Millisecond)
		io.WriteString(k, "a")
		time.Sleep(750 * time.Millisecond)
	})},
	{"equal packets around a restart", lines(`still in flight +UDP "a"`, `UDP "a"`), failAfter(near, "udp", func(_ *testing.T, k talk) {
		k.send("w")
		k.server.Close()
		k.send("a")
		k.network.Host("server")
		k.send("a")
	})},
	{"released early", lines(`UDP "a"`, `UDP "b"`), failAfter(near, "udp", func(_ *testing.T, k talk) {
		k.send("w") // resolves the address
		k.client.SetFaults("delay=1h")
		k.send("a")
		k.client.SetFaults("off")
		k.send("b")
	})},
	{"held by the receiver", lines(`still in flight +UDP "a"`), failAfter(near, "udp", func(_ *testing.T, k talk) {
		k.server.SetFaults("delay=1s")
		k.send("a")
	})},
	{"fragments", `(.*client > server +a fragment of \d+ bytes\n){2}` + failed, sending(near, "udp", strings.Repeat("a", 2000))},
	{"refused", `server:8 > client:\d+ +RST(?s:.*)server > client +ICMP unreachable`, failAfter(near, "udp", func(_ *testing.T, k talk) {
		k.client.Net().Dial("tcp", "server:8")
		k.Conn, _ = k.client.Net().Dial("udp", "server:8")
		k.send("a")
	})},
	{"only the last", `:\n +… \(packets not shown: 85\)\n(` + lines(`UDP "a"`) + `){15}` + lines(`UDP "z"`) + failed,
		sending(near, "udp", strings.Split(strings.Repeat("a", 100)+"z", "")...)},
	{"an earlier loss", `: 30\)\n` + lines(`LOST +UDP "x"`, `UDP "a"`, `UDP "a"`) + ` +… .*: 82\)\n(` + lines(`UDP "a"`) + `){16}` + failed,
		failAfter(near, "udp", func(_ *testing.T, k talk) {
			for range 30 {
				k.send("b")
			}
			k.client.SetFaults("drop=100%")
			k.send("x")
			k.client.SetFaults("off")
			for range 100 {
				k.send("a")
			}
		})},
	{"only before the first failure", lines(`"before"`) + failed, failAfter(near, "tcp", func(t *testing.T, k talk) {
		k.send("before")
		t.Error("the first")
		k.send("after")
	})},
	{"panic", `/seed=1 panics\n(?s:.*)` + lines(`UDP "a"`) + `(?s:.*)go test .*-run (?s:.*)panic: my own`, failAfter(near, "udp", func(_ *testing.T, k talk) {
		k.send("a")
		panic("my own")
	})},
	{"endless loop", `panic: (?s:.*)` + lines(`UDP "a"`), failAfter(near, "udp", func(_ *testing.T, k talk) {
		k.send("a")
		for range time.Tick(time.Minute) {
		}
	})},
	{"no packets", `No packet was sent`, once(func(t *testing.T, _ *ringtailtest.Network) { t.Fail() })},
}

func TestFailuresShowTheLastPackets(t *testing.T) {
	if makeMistake(t, reports) {
		return
	}
	for _, m := range reports {
		t.Run(m.name, func(t *testing.T) {
			if out, err := child(t, m.name).CombinedOutput(); err == nil || !regexp.MustCompile(m.want).Match(out) {
				t.Errorf("want a failure that matches %q, got %v:\n%s", m.want, err, out)
			}
		})
	}
}

func TestOneReportForEachLink(t *testing.T) {
	if makeMistake(t, []mistake{
		{"always", "", func(t *testing.T) {
			ringtailtest.Run(t, func(t *testing.T, _ *ringtailtest.Network) { t.Fail() })
		}},
		{"never", "", func(t *testing.T) {
			ringtailtest.Run(t, func(t *testing.T, n *ringtailtest.Network) { testGreeting(t, n, true) })
		}},
	}) {
		return
	}
	if out, _ := child(t, "never", "-test.v").CombinedOutput(); strings.Contains(string(out), "ringtailtest:") || !strings.Contains(string(out), "\nPASS\n") {
		t.Errorf("want a pass without a report:\n%s", out)
	}
	out, _ := child(t, "always").CombinedOutput()
	commands := regexp.MustCompile(`go test .*-run (\S+)`).FindAllSubmatch(out, -1)
	if len(commands) != 3 {
		t.Fatalf("want three commands:\n%s", out)
	}
	if runtime.GOOS == "windows" {
		return // the command is for a POSIX shell
	}
	pattern, err := exec.Command("sh", "-c", "printf %s "+string(commands[2][1])).Output()
	check(t, err)
	again, _ := child(t, "always", "-test.v", "-test.run="+string(pattern)).CombinedOutput()
	if runs := regexp.MustCompile(`=== RUN +\S+/(\w+/seed=\d+)`).FindAllSubmatch(again, -1); len(runs) != 1 || string(runs[0][1]) != "split/seed=1" {
		t.Errorf("%s must run only split/seed=1:\n%s", commands[2][0], again)
	}
}
