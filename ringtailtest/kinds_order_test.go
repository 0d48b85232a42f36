package ringtailtest_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// The programs of this file assume too much about how and when their messages arrive.

func readsOnce(r *trial) {
	r.serve("server:80", echoLines)
	c := r.dial("client", "server:80")
	for i := range 3 {
		want := fmt.Sprintln("message", i)
		io.WriteString(c, want)
		got := make([]byte, len(want))
		if r.hasBug {
			c.Read(got)
		} else {
			io.ReadFull(c, got)
		}
		r.want(string(got) == want, "got %q", got)
	}
}

// The server copes with a line in parts, but looks for only one line after each Read.
func handlesOneLinePerRead(r *trial) {
	var events sharedList
	r.serve("server:80", func(c *lineConn) {
		buf, pending := make([]byte, 1024), ""
		for n, err := c.Read(buf); err == nil; n, err = c.Read(buf) {
			pending += string(buf[:n])
			for line, rest, ok := strings.Cut(pending, "\n"); ok; line, rest, ok = strings.Cut(rest, "\n") {
				events.add(line)
				if pending = rest; r.hasBug {
					break
				}
			}
		}
	})
	c := r.dial("client", "server:80")
	for i := range 4 {
		c.send(fmt.Sprint("event ", i))
		time.Sleep(500 * time.Millisecond)
	}
	r.waitUntil("all events arrive", func() bool { return events.len() == 4 })
}

// The backend greets a moment after the proxy's handshake.
func dropsItsReader(r *trial) {
	r.serve("server:80", func(c *lineConn) {
		c.line()
		c.send("connected")
		time.Sleep(5 * time.Millisecond)
		c.send("welcome")
		echoLines(c)
	})
	c := r.dial("client", "server:80")
	_, err := c.call(forOperation, "connect to the backend")
	r.must(err)
	if r.hasBug {
		c.reader = bufio.NewReader(c.Conn)
	}
	c.SetDeadline(time.Now().Add(forOperation))
	got, err := c.line()
	r.want(got == "welcome", "got %q, %v", got, err)
}

// The reader wakes up now and then to look at its context.
func losesBytesAtATimeout(r *trial) {
	var got sharedList
	r.serve("server:80", func(c *lineConn) {
		for start := ""; r.ctx.Err() == nil; {
			c.SetReadDeadline(time.Now().Add(forAttempt))
			switch part, err := c.line(); {
			case err == nil:
				got.add(start + part)
				start = ""
			case !os.IsTimeout(err):
				return
			case !r.hasBug:
				start += part
			}
		}
	})
	c := r.dial("client", "server:80")
	for i := range 5 {
		want := fmt.Sprint("temperature of sensor ", i)
		c.send(want)
		r.waitUntil("the line arrives", func() bool { return got.len() > i })
		r.want(got.has(want), "the server has %q", got.all())
	}
}

// The client announces a file on one connection, and sends it on another a moment later.
func ordersTwoConnections(r *trial) {
	var announced sharedList
	r.serve("server:21", func(c *lineConn) { c.eachLine(func(name string) { announced.add(name); c.send("ready") }) })
	r.serve("server:20", func(c *lineConn) { c.eachLine(func(name string) { c.send(fmt.Sprint(announced.has(name))) }) })
	control, data := r.dial("client", "server:21"), r.dial("client", "server:20")
	for i := range 3 {
		name := fmt.Sprint("file ", i)
		if r.hasBug {
			control.send(name)
			time.Sleep(50 * time.Millisecond) // reads the file from the disk
		} else {
			_, err := control.call(forOperation, name)
			r.must(err)
		}
		isKnown, err := data.call(forOperation, name)
		r.want(isKnown == "true", "%s is unknown: %v", name, err)
	}
}

// A cache loads a value on one connection, and hears of changes on another.
func cachesAStaleValue(r *trial) {
	var stored, cached atomic.Int64
	watchers := make(chan *lineConn, 1)
	r.serve("server:80", func(c *lineConn) { c.eachLine(func(string) { c.send(fmt.Sprint("version ", stored.Load())) }) })
	r.serve("server:81", func(c *lineConn) { watchers <- c; c.line() })
	update := func(line string) {
		var version int64
		if fmt.Sscanf(line, "version %d", &version); r.hasBug || version > cached.Load() {
			cached.Store(version)
		}
	}
	loads := r.dial("client", "server:80")
	go loads.eachLine(update)
	go r.dial("client", "server:81").eachLine(update)
	watcher := <-watchers
	for range 3 {
		loads.send("get")
		time.Sleep(200 * time.Millisecond)
		watcher.send(fmt.Sprint("version ", stored.Add(1)))
		time.Sleep(200 * time.Millisecond)
	}
	time.Sleep(forOperation)
	r.want(cached.Load() == 3, "the cache has version %d", cached.Load())
}

// The standby takes over after a second of silence. A correct primary leads only while it has a lease.
func hasTwoLeaders(r *trial) {
	const timeout = time.Second
	var tookOver atomic.Bool
	var lease atomic.Int64
	r.serve("standby:80", func(c *lineConn) {
		line, err := c.line()
		for ; err == nil; line, err = c.line() {
			c.SetReadDeadline(time.Now().Add(timeout))
			c.send(line)
		}
		tookOver.Store(os.IsTimeout(err))
	})
	c := r.dial("primary", "standby:80")
	go c.eachLine(func(line string) {
		sent, _ := strconv.ParseInt(line, 10, 64)
		lease.Store(sent + int64(timeout))
	})
	for range 15 {
		c.send(fmt.Sprint(time.Now().UnixNano()))
		time.Sleep(200 * time.Millisecond)
		leads := r.hasBug || time.Now().UnixNano() < lease.Load()
		r.want(!leads || !tookOver.Load(), "there are two leaders")
	}
}

// Two workers hold a lock in turn, for a second each. A correct store rejects an old fencing token.
func outlivesItsLock(r *trial) {
	var tokens sharedList
	r.serve("store:80", func(c *lineConn) {
		c.eachLine(func(token string) {
			if r.hasBug || slices.IsSorted(append(tokens.all(), token)) {
				tokens.add(token)
			}
		})
	})
	workers := []*lineConn{r.dial("alice", "store:80"), r.dial("bob", "store:80")}
	for turn := range 4 {
		workers[turn%2].send(fmt.Sprint("token ", turn))
		time.Sleep(time.Second)
	}
	time.Sleep(forOperation)
	r.want(slices.IsSorted(tokens.all()), "the store has accepted %q", tokens.all())
}

// Each hit is sent once. It may be lost, but must not count twice.
func countsDuplicates(r *trial) {
	var counted sharedList
	c := r.serveUDP(func(hit string) string {
		if r.hasBug || !counted.has(hit) {
			counted.add(hit)
		}
		return ""
	})
	for i := range 5 {
		fmt.Fprint(c, "hit ", i)
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(forOperation)
	r.want(counted.len() <= 5, "the server has counted %q", counted.all())
}

func appliesOldDatagrams(r *trial) {
	var shown sharedList
	c := r.serveUDP(func(position string) string {
		if r.hasBug || slices.IsSorted(append(shown.all(), position)) {
			shown.add(position)
		}
		return ""
	})
	for i := range 5 {
		fmt.Fprint(c, "position ", i)
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(forOperation)
	r.want(slices.IsSorted(shown.all()), "the player has moved backwards: %q", shown.all())
}

func acceptsAnyResponse(r *trial) {
	c := r.serveUDP(func(query string) string { return query })
	for i := range 3 {
		query, got := fmt.Sprint("query ", i), ""
		r.retry(func() error {
			c.SetDeadline(time.Now().Add(forAttempt))
			io.WriteString(c, query)
			for buf := make([]byte, 100); ; {
				n, err := c.Read(buf)
				if got = string(buf[:n]); err != nil || r.hasBug || got == query {
					return err
				}
			}
		})
		r.want(got == query, "the response to %q is %q", query, got)
	}
}
