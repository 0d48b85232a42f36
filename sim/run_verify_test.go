package sim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestVerify(t *testing.T) { Verify(t, 3, partitionAndHeal) }

// If a program has a random source that does not depend on the seed, Verify finds it and shows the
// place.
func TestDifference(t *testing.T) {
	say := func(word string) *World {
		return run(t, 3, func(w *World) {
			w.Logf("first")
			time.Sleep(time.Second)
			w.Logf("%s", word)
		})
	}
	a, b := say("this"), say("that")
	if a.Identity() == b.Identity() {
		t.Fatal("two runs that differ have one identity")
	}
	text := difference(a, b, 2)
	for _, want := range []string{"run 2 of seed 3", "go1.", "gVisor v", "event 2 was\n\t1s events (this)\n", "is now\n\t1s events (that)"} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, text)
		}
	}
	shorter := run(t, 3, func(w *World) { w.Logf("first") })
	if text := difference(a, shorter, 2); !strings.Contains(text, "is now\n\tthe end") {
		t.Errorf("of a run that ends earlier:\n%s", text)
	}
}

// Labels distinguish goroutines of one host that dial at the same moment, whatever the scheduler
// does: each waits for some others first.
func TestLabels(t *testing.T) {
	dialers := func(w *World, label bool) {
		server, client := w.Host("server"), w.Host("client")
		ln, err := server.Net().Listen("tcp", ":7")
		if err != nil {
			w.T.Fatal(err)
		}
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				go io.Copy(io.Discard, c)
			}
		}()
		order := rand.Perm(8) // not of the seed
		turn := make([]chan struct{}, 9)
		for i := range turn {
			turn[i] = make(chan struct{})
		}
		close(turn[0])
		var all sync.WaitGroup
		for at, i := range order {
			all.Go(func() {
				ctx := context.Background()
				if label {
					ctx = api.WithLabel(ctx, fmt.Sprint(i))
				}
				<-turn[at]
				go func() { close(turn[at+1]) }()
				c, err := client.Net().DialContext(ctx, "tcp", "server:7")
				if err != nil {
					w.T.Error(err)
					return
				}
				fmt.Fprintf(c, "I am %d", i)
				c.Close()
			})
		}
		all.Wait()
		time.Sleep(time.Second)
	}
	want := run(t, 1, func(w *World) { dialers(w, true) })
	if n := want.loop.ambiguous; n != 0 {
		t.Errorf("with labels %d sockets are taken for ambiguous", n)
	}
	for range testenv.Size(1, 10, 10) {
		if got := run(t, 1, func(w *World) { dialers(w, true) }); got.Identity() != want.Identity() {
			t.Fatal(difference(want, got, 2))
		}
	}
	plain := run(t, 1, func(w *World) { dialers(w, false) })
	if n := plain.loop.ambiguous; n == 0 {
		t.Error("without labels nobody notices that sockets are ambiguous")
	}
	for range 100 {
		if other := run(t, 1, func(w *World) { dialers(w, false) }); other.Identity() != plain.Identity() {
			if text := difference(plain, other, 2); !strings.Contains(text, "times several goroutines of a host opened sockets for one address at the same moment: see api.WithLabel") {
				t.Errorf("what is said of two runs that differ: %s", text)
			}
			return
		}
	}
	t.Error("without labels all orders give the same")
}

// A node that dials all its peers at one moment, each in a goroutine of its own, needs no labels,
// because the addresses differ.
func TestDialsToPeersRepeat(t *testing.T) {
	program := func(w *World) {
		node := w.Host("node")
		for i := range 8 {
			startWeb(w, w.Host(fmt.Sprint("peer", i)))
		}
		c := client(node)
		defer c.CloseIdleConnections()
		var all sync.WaitGroup
		for _, i := range rand.Perm(8) { // not of the seed
			all.Go(func() { ask(w, c, fmt.Sprintf("http://peer%d/", i), 10) })
		}
		all.Wait()
	}
	want := run(t, 1, program)
	if n := want.loop.ambiguous; n != 0 {
		t.Errorf("%d sockets are taken for ambiguous", n)
	}
	for range testenv.Size(1, 10, 10) {
		if got := run(t, 1, program); got.Identity() != want.Identity() {
			t.Fatal(difference(want, got, 2))
		}
	}
}

// Connections that a program closes in the order of a map are closed in the order of their sockets.
// A port is free again when its listener is closed.
func TestCloseInAnyOrder(t *testing.T) {
	program := func(w *World) {
		server, client := w.Host("server"), w.Host("client")
		ln := must1(server.Net().Listen("tcp", ":7"))
		open := map[io.Closer]bool{}
		for range 10 {
			must1(client.Net().Dial("tcp", "server:7"))
			open[must1(ln.Accept())] = true
		}
		open[ln] = true
		for c := range open {
			must(c.Close())
		}
		must(must1(server.Net().Listen("tcp", ":7")).Close())
		time.Sleep(time.Second)
	}
	want := run(t, 1, program)
	for range testenv.Size(1, 10, 10) {
		if got := run(t, 1, program); got.Identity() != want.Identity() {
			t.Fatal(difference(want, got, 2))
		}
	}
}

// A program may log while it holds a mutex that other goroutines lock. The lines of one goroutine
// stay in order, and those of several are sorted.
func TestLogfUnderMutex(t *testing.T) {
	program := func(w *World) {
		var mu sync.Mutex
		var all sync.WaitGroup
		for _, i := range rand.Perm(4) { // not of the seed
			all.Go(func() {
				time.Sleep(time.Second)
				mu.Lock()
				defer mu.Unlock()
				w.Logf("%d begins", i)
				w.Logf("%d and ends", i)
			})
		}
		all.Wait()
	}
	want := run(t, 1, program)
	if got := run(t, 1, program); got.Identity() != want.Identity() {
		t.Error(difference(want, got, 2))
	}
	var words []string
	for _, c := range want.trace.kept[0] {
		if !c.declares {
			words = append(words, c.note)
		}
	}
	if got := strings.Join(words, ", "); got != "0 begins, 0 and ends, 1 begins, 1 and ends, 2 begins, 2 and ends, 3 begins, 3 and ends" {
		t.Error(got)
	}
}

// Other programs can read the capture, and it shows the path of a frame.
func TestCapture(t *testing.T) {
	w := run(t, 1, func(w *World) {
		a, b := w.Host("a"), w.Host("b")
		defer w.Partition(b)()
		c, err := a.Net().Dial("udp", "b:9")
		if err != nil {
			w.T.Fatal(err)
		}
		c.Write([]byte("lost"))
		time.Sleep(time.Second)
		w.Logf("done")
	})
	r := pcapng.NewReader(bytes.NewReader(w.trace.bytes()))
	var events []string
	for {
		text, ok := nextEvent(r)
		if !ok {
			break
		}
		events = append(events, text)
	}
	all := strings.Join(events, "\n")
	for _, want := range []string{"a/eth0 out ARP request", "a/eth0 out", "b/eth0 ARP request", "(for b/eth0) (lost: partition)", "1s events (done)"} {
		if !strings.Contains(all, want) {
			t.Errorf("the capture lacks %q:\n%s", want, all)
		}
	}
	names := r.Interfaces()
	if len(names) != 3 || names[1].Name != "a/eth0" || names[2].Name != "b/eth0" {
		t.Errorf("interfaces: %+v", names)
	}
}
