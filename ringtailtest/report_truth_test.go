package ringtailtest_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/ringtailtest"
)

func TestReportsAreTrue(t *testing.T) {
	testReports(t, []mistake{
		{"nothing left out", `and its messages:\n` + lines(took+`UDP "a"`) + failed + ` *(This run may not|To) repeat`, sending(near, "udp", "a")},
		{"left out", failed + ` *This leaves out 80 of 100 messages\. .* add -artifacts`, failAfter(near, "udp", func(_ *testing.T, k talk) {
			k.count("put", 0, 100)
		})},
		{"a partition and another loss", lines(`LOST in a partition and elsewhere, resent, ` + took + `"a"`), failAfter(near, "tcp", func(_ *testing.T, k talk) {
			heal := k.network.PartitionGroups([]string{"client"}, []string{"server"})
			k.send("a")
			k.client.SetFaults("drop=100%")
			heal()
			time.Sleep(time.Second)
			k.client.SetFaults("off")
			time.Sleep(5 * time.Second)
		})},
		{"forgotten messages count", `UDP "rare 2"  \(after 2 similar\)`, failAfter(near, "udp", func(_ *testing.T, k talk) {
			for i := range 3 {
				for j := range 50 {
					k.send("word" + strings.Repeat("s", j))
				}
				k.count("rare", i, i+1)
			}
		})},
		{"a heartbeat that has changed", `:\n(` + lines(took+`UDP "term \d"`) + `)+` + failed, failAfter(near, "udp", func(_ *testing.T, k talk) {
			k.send("term 1")
			for range 10 {
				k.send("term 2")
			}
		})},
		{"a copy at the same instant", lines(took+`UDP "put 9"`, took+`UDP "put 9"`) + failed, failAfter(near, "udp", func(_ *testing.T, k talk) {
			k.count("put", 0, 9)
			io.WriteString(k, "put 9")
			k.send("put 9")
		})},
		{"TLS", lines(took+`TLS \(705 bytes\)`) + `.*TLS \(45 bytes\)  \(after \d\d similar\)`, failAfter(near, "tcp", func(_ *testing.T, k talk) {
			k.send("\x17\x03\x03\x02\xbc" + strings.Repeat("x", 700))
			for i := range 100 {
				k.send(fmt.Sprintf("\x17\x03\x03\x00\x28%-40s", "words"+strings.Repeat("abcd"[i%4:][:1], i/4)))
			}
		})},
		{"a stall", lines(`STALLED, took [12](\.\d+)?s +"put \d+"`), failAfter(ringtailtest.Link{Stall: true}, "tcp", func(_ *testing.T, k talk) {
			k.count("put", 0, 100)
			time.Sleep(5 * time.Second)
		})},
		{"a reset", lines(`LOST to a reset +"a"`, took+`RST \(RESET by the link\)`), sending(ringtailtest.Link{Reset: 1}, "tcp", "a")},
	})
}

// The lines of the story must agree with what the programs have seen, whatever the link does.
func TestStoryAgreesWithTheReceiver(t *testing.T) {
	var all string
	for _, proto := range []string{"tcp", "udp"} {
		link := ringtailtest.Link{Faults: "dup=30%,delay=1ms", Stall: true, Reset: 0.01, Seeds: 10}
		link.Run(t, func(t *testing.T, n *ringtailtest.Network) {
			story := ringtailtest.KeepStory(n)
			delays := measureDelays(t, n, proto, 100)
			text := story()
			all += text
			for _, m := range regexp.MustCompile(`(?m)server:7 +(.*?) +(?:UDP )?"(\d+);".*$`).FindAllStringSubmatch(text, -1) {
				line, fate := m[0], m[1]
				delay, hasArrived := delays[m[2]]
				delete(delays, m[2])
				_, claim, claimsArrival := strings.Cut(fate, "took ")
				claimed, _ := time.ParseDuration(claim)
				isStalled := strings.Contains(strings.ReplaceAll(fate, "a copy STALLED", ""), "STALLED")
				if claimsArrival != hasArrived || (claimed-delay).Abs() > time.Millisecond || hasArrived && isStalled != (delay > 2*time.Millisecond) {
					t.Errorf("arrived: %v, after %v, but the story says: %s", hasArrived, delay, line)
				}
			}
			if len(delays) > 0 {
				t.Errorf("the story lacks %v:\n%s", delays, text)
			}
		})
	}
	for _, want := range []string{"  STALLED, took", "a copy STALLED for", "LOST to a reset"} {
		if !strings.Contains(all, want) {
			t.Errorf("no run has a line with %q", want)
		}
	}
}

// measureDelays sends numbers to a server, and returns when each has first arrived, counted from its write.
func measureDelays(t *testing.T, n *ringtailtest.Network, proto string, count int) map[string]time.Duration {
	const interval = 100 * time.Millisecond
	server := n.Host("server").Net()
	ln, err := server.Listen("tcp", ":7")
	check(t, err)
	datagrams, err := server.ListenPacket("udp", ":7")
	check(t, err)
	client, err := n.Host("client").Net().Dial(proto, "server:7")
	check(t, err)
	receiver := datagrams.(net.Conn)
	if proto == "tcp" {
		receiver, err = ln.Accept()
		check(t, err)
	}
	start, delays := time.Now(), map[string]time.Duration{}
	receiver.SetReadDeadline(start.Add(time.Minute))
	var reading sync.WaitGroup
	reading.Go(func() {
		for p := make([]byte, 1000); ; {
			size, err := receiver.Read(p)
			if err != nil {
				return
			}
			for _, number := range strings.FieldsFunc(string(p[:size]), func(r rune) bool { return r == ';' }) {
				var i time.Duration
				if fmt.Sscan(number, &i); delays[number] == 0 {
					delays[number] = time.Since(start) - i*interval
				}
			}
		}
	})
	for i := range count {
		fmt.Fprint(client, i, ";")
		time.Sleep(interval)
	}
	reading.Wait()
	return delays
}

func TestArtifactsHaveEveryMessage(t *testing.T) {
	ending := func(end func(*testing.T, talk)) func(*testing.T) {
		return failAfter(near, "udp", func(t *testing.T, k talk) {
			for i := range 30 {
				k.count("put", 10*i, 10*i+10)
				k.network.SetName(fmt.Sprint("db", i))
			}
			end(t, k)
		})
	}
	var before string
	for i := range 300 {
		if before += fmt.Sprintf(` +\S+s  client:\d+ > server:7  took 1ms +UDP "put %d"\n`, i); i%10 == 9 {
			before += did(fmt.Sprintf("gives the name db%d .*", i/10))
		}
	}
	endings := []mistake{
		{"failure", failed + lines(took+`UDP "after"`) + did("has ended"), ending(func(t *testing.T, k talk) { t.Fail(); k.send("after") })},
		{"no failure", did("has ended"), ending(func(t *testing.T, _ talk) { t.SkipNow() })},
		{"panic", failed + `(.*has ended\n)?`, ending(func(*testing.T, talk) { panic("my own") })},
		{"hang", failed + `(.*closes.*\n)*`, ending(func(*testing.T, talk) { select {} })},
	}
	if makeMistake(t, endings) {
		return
	}
	for _, m := range endings {
		t.Run(m.name, func(t *testing.T) {
			dir := t.TempDir()
			out, _ := child(t, m.name, "-test.outputdir="+dir, "-test.artifacts", "-test.v").CombinedOutput()
			run := regexp.MustCompile(`=== ARTIFACTS \S+ (.*)`).FindSubmatch(out)
			if run == nil {
				t.Fatalf("the output names no directory:\n%s", out)
			}
			file := filepath.Join(string(run[1]), "messages.txt")
			story, err := os.ReadFile(file)
			story = regexp.MustCompile(`.+`).ReplaceAll(story, []byte(" $0")) // the patterns are for the indented log
			if err != nil || !regexp.MustCompile(`^`+before+m.want+`$`).Match(story) {
				t.Errorf("want all messages and then %q, got %v:\n%s", m.want, err, story)
			}
			if isNamed := strings.Contains(string(out), "of 300 messages. All of them are in "+file); isNamed == (m.name == "no failure") {
				t.Errorf("only a failure's log must name the file:\n%s", out)
			}
		})
	}
}
