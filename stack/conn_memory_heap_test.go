package stack

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func liveHeap() int {
	runtime.GC()
	runtime.GC() // the second one empties sync.Pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// isAlone reports whether the process runs only the test t. Otherwise it runs t in a process of its own. The runtime may
// keep hosts of earlier tests for a while, and freeing them would count against the heap that t measures.
func isAlone(t *testing.T) bool {
	only := "^" + t.Name() + "$"
	if flag.Lookup("test.run").Value.String() == only {
		return true
	}
	args := []string{"-test.run=" + only, "-test.v", fmt.Sprint("-test.short=", testing.Short()), fmt.Sprint("-ringtail.long=", testenv.Long())}
	out, err := exec.Command(os.Args[0], args...).CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Error(err)
	}
	return false
}

// Whatever the peers do, the heap stays within the formula of docs/reference/limits.md, and Stats.Memory has all of it but a small
// constant for each connection.
func TestHeapStaysWithinMemoryLimit(t *testing.T) {
	if !isAlone(t) {
		return
	}
	const (
		limit, writeBuffer = 1 << 20, 128 << 10
		perConn, uncounted = 40 << 10, 6 << 10 // bytes; the test's pending writes are part of both
	)
	n := testenv.Size(100, 150, 4000)
	data := make([]byte, writeBuffer)
	for name, use := range map[string]func(c *crowd){
		"neither end reads": func(c *crowd) {
			c.upload(100 << 10)
			write(c.h, c.s, data)
		},
		"one byte is unread": func(c *crowd) {
			c.upload(40 << 10)
			c.read(c.s.flow.Unread() - 1)
		},
		"one byte behind a long gap": func(c *crowd) {
			c.say(ack, "x") // the answer has a large window
			c.seq += 60000
			c.say(ack, "x")
		},
		"many gaps": func(c *crowd) {
			for range 150 {
				c.seq++
				c.say(ack, "x")
			}
		},
		"writes of one byte": func(c *crowd) {
			for i := 0; i < 600 && c.s.writes.Len() == 0; i++ {
				write(c.h, c.s, data[:1])
				c.settle()
			}
		},
		"closed with unsent bytes": func(c *crowd) {
			f := write(c.h, c.s, data)
			c.do(api.Request{Kind: api.KindClose, Sock: c.s})
			<-f.done
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCrowd(t, Config{WriteBuffer: writeBuffer, Limits: Limits{Memory: limit}})
			c.acks = false
			for peer := range 50 { // the host allocates its neighbors, and what all connections share
				c.add(1, 2+peer)
				c.upload(2000)
				c.read(4000)
			}
			before := liveHeap()
			for i := range n {
				c.add(1, 2+i%50)
				use(c)
			}
			c.pass(2 * time.Second)
			c.segments = nil
			heap, counted := liveHeap()-before, c.h.Counters().Memory
			t.Logf("%d connections take %d KiB of the heap, and %d KiB count", n, heap>>10, counted>>10)
			if most := limit + 2**private[int](c.h.own.memory, "step") + writeBuffer + n*perConn; heap > most {
				t.Errorf("the limit allows %d KiB", most>>10)
			}
			if max(heap-counted, counted-heap) > n*uncounted {
				t.Errorf("the two differ by more than %d bytes for each connection", uncounted)
			}
		})
	}
}

// A connection with a full buffer acknowledges something now and then, so that its peer does not give up. That must not
// add up to the window that the peer once got.
func TestFullBufferHardlyGrows(t *testing.T) {
	c := newCrowd(t, Config{Limits: Limits{Memory: 64 << 10}})
	c.add(1, 2)
	c.upload(1 << 20)
	before := c.h.Counters().Memory
	for range 100 {
		acked := c.una
		c.pass(time.Minute)
		if c.upload(1 << 20); c.una == acked {
			t.Fatal("the host has acknowledged nothing for a minute")
		}
	}
	if more := c.h.Counters().Memory - before; more > 1000 {
		t.Errorf("the connection holds %d bytes more", more)
	}
}
