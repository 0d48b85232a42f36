package ringtailtest_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// A kind is a bug that network services commonly have. Its program contains one test of the happy
// path, and has the bug only if the trial asks for it. The table in docs/guides/sim.md summarizes these.
type kind struct {
	name    string
	link    ringtailtest.Link // must find the bug
	program func(*trial)
}

var (
	splitting = usualLink("split")
	stalling  = usualLink("stall")
	resetting = ringtailtest.Link{Reset: 0.05, Split: true, Seeds: 20}
)

var kinds = []kind{
	{"one Read for one message", splitting, readsOnce},
	{"one message for one Read", stalling, handlesOneLinePerRead},
	{"a bufio.Reader is dropped", stalling, dropsItsReader},
	{"a timeout in mid-message loses bytes", stalling, losesBytesAtATimeout},
	{"order between two connections", stalling, ordersTwoConnections},
	{"a stale response fills a cache", stalling, cachesAStaleValue},
	{"a missed heartbeat makes two leaders", stalling, hasTwoLeaders},
	{"a lock expires under its holder", stalling, outlivesItsLock},
	{"a datagram counts twice", stalling, countsDuplicates},
	{"datagrams are applied as they arrive", stalling, appliesOldDatagrams},
	{"any datagram is the response", stalling, acceptsAnyResponse},

	{"a retry acts twice", stalling, actsTwice},
	{"a retry sends a used body", stalling, resendsAUsedBody},
	{"an abandoned write wins", stalling, overwritesALaterValue},
	{"a late response answers the next request", stalling, keepsATimedOutConnection},
	{"a late response blocks a multiplexer", stalling, blocksOnALateResponse},
	{"a timeout leaks its connection", stalling, leaksAConnection},
	{"a timeout leaks its goroutine", stalling, leaksAGoroutine},

	{"a pool never dials again", resetting, neverRedials},
	{"EOF is taken for success", resetting, trustsEOF},
	{"a broadcast blocks on one client", ringtailtest.Link{}, blocksOnOneSubscriber},
	{"a deadline is never renewed", ringtailtest.Link{}, setsItsDeadlineOnce},
}

func usualLink(name string) ringtailtest.Link {
	for _, link := range ringtailtest.UsualLinks {
		if link.Name == name {
			return link.Link
		}
	}
	panic("Run has no link " + name)
}

// isFound reports whether a seed of the kind's link exposes its bug.
func (k kind) isFound(t *testing.T, isBusy bool) (found bool) {
	t.Run(k.name, func(t *testing.T) {
		k.link.Run(t, func(t *testing.T, network *ringtailtest.Network) {
			found = found || len((&trial{hasBug: true}).run(t, network, k, isBusy)) > 0
		})
	})
	return found
}

func TestKindsAreFound(t *testing.T) {
	testenv.Slow(t, "a sweep over seeds")
	for _, k := range kinds {
		if !k.isFound(t, false) {
			t.Errorf("no seed finds the kind %q", k.name)
		}
	}
}

// Heartbeats start stalls too, so half of the time a program meets the calm after one. That costs
// about one kind, whichever is unlucky with its twenty seeds.
func TestKindsAreFoundAmongHeartbeats(t *testing.T) {
	testenv.Slow(t, "a sweep over seeds")
	missed := 0
	for _, k := range kinds {
		if k.link.Stall && !k.isFound(t, true) {
			missed++
			t.Logf("no seed finds the kind %q", k.name)
		}
	}
	if missed > 3 {
		t.Errorf("%d kinds are missed, want at most 3", missed)
	}
}

func TestFixedKindsPass(t *testing.T) {
	testenv.Slow(t, "a sweep over seeds")
	for _, k := range kinds {
		k.link.Seeds = testenv.Size(1, k.link.Seeds, 400)
		for _, isBusy := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/busy=%v", k.name, isBusy), func(t *testing.T) {
				k.link.Run(t, func(t *testing.T, network *ringtailtest.Network) {
					for _, failure := range new(trial).run(t, network, k, isBusy) {
						t.Error(failure)
					}
				})
			})
		}
	}
}

// The timeouts that Run's comment recommends.
const (
	forOperation = 10 * time.Second
	forAttempt   = 500 * time.Millisecond
)

// A trial is one run of a kind's program. It collects the failures, since the test may expect them.
type trial struct {
	hasBug bool

	ctx      context.Context
	network  *ringtailtest.Network
	hosts    map[string]*api.Net
	failures sharedList
}

func (r *trial) run(t *testing.T, network *ringtailtest.Network, k kind, isBusy bool) (failures []string) {
	r.ctx, r.network, r.hosts = t.Context(), network, map[string]*api.Net{}
	var program sync.WaitGroup
	program.Go(func() {
		if isBusy {
			r.sendHeartbeats()
		}
		k.program(r)
	})
	program.Wait()
	return r.failures.all()
}

// sendHeartbeats makes the program a part of a cluster that has been running for a while.
func (r *trial) sendHeartbeats() {
	r.serve("peer:7", echoLines)
	for range 3 {
		c := r.dial("client", "peer:7")
		go c.eachLine(func(string) {})
		go func() {
			for c.send("heartbeat") == nil {
				time.Sleep(250 * time.Millisecond)
			}
		}()
	}
	time.Sleep(4 * time.Second)
}

// want ends the program with a failure unless ok is true.
func (r *trial) want(ok bool, format string, args ...any) {
	if !ok {
		r.failures.add(fmt.Sprintf(format, args...))
		runtime.Goexit()
	}
}

func (r *trial) must(err error) { r.want(err == nil, "%v", err) }

// retry repeats f until it succeeds, which it must within the time for an operation.
func (r *trial) retry(f func() error) {
	end := time.Now().Add(forOperation)
	for err := f(); err != nil; err = f() {
		r.want(time.Now().Before(end), "the last attempt: %v", err)
		time.Sleep(20 * time.Millisecond)
	}
}

func (r *trial) waitUntil(what string, ok func() bool) {
	r.retry(func() error {
		if !ok() {
			return errors.New("still waiting until " + what)
		}
		return nil
	})
}

func (r *trial) host(name string) *api.Net {
	if r.hosts[name] == nil {
		r.hosts[name] = r.network.Host(name).Net()
	}
	return r.hosts[name]
}

func (r *trial) serve(address string, handle func(*lineConn)) {
	host, port, _ := strings.Cut(address, ":")
	ln, err := r.host(host).Listen("tcp", ":"+port)
	r.must(err)
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() {
				defer c.Close()
				handle(&lineConn{c, bufio.NewReader(c)})
			}()
		}
	}()
}

// serveUDP answers each datagram with what handle returns, unless that is empty. It returns a client.
func (r *trial) serveUDP(handle func(string) string) net.Conn {
	server, err := r.host("server").ListenPacket("udp", ":53")
	r.must(err)
	go func() {
		buf := make([]byte, 1500)
		for n, from, err := server.ReadFrom(buf); err == nil; n, from, err = server.ReadFrom(buf) {
			if response := handle(string(buf[:n])); response != "" {
				server.WriteTo([]byte(response), from)
			}
		}
	}()
	c, err := r.host("client").Dial("udp", "server:53")
	r.must(err)
	return c
}

func (r *trial) dial(from, address string) *lineConn {
	c, err := r.host(from).Dial("tcp", address)
	r.must(err)
	return &lineConn{c, bufio.NewReader(c)}
}

// A lineConn reads and writes lines.
type lineConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c *lineConn) send(line string) error {
	_, err := fmt.Fprintln(c, line)
	return err
}

func (c *lineConn) line() (string, error) {
	line, err := c.reader.ReadString('\n')
	return strings.TrimSuffix(line, "\n"), err
}

// eachLine calls f for each line, until the connection ends.
func (c *lineConn) eachLine(f func(string)) {
	for line, err := c.line(); err == nil; line, err = c.line() {
		f(line)
	}
}

func (c *lineConn) call(timeout time.Duration, request string) (string, error) {
	c.SetDeadline(time.Now().Add(timeout))
	if err := c.send(request); err != nil {
		return "", err
	}
	return c.line()
}

func echoLines(c *lineConn) { c.eachLine(func(line string) { c.send(line) }) }

// A sharedList is a slice that goroutines share.
type sharedList struct {
	mu    sync.Mutex
	items []string
}

func (l *sharedList) add(s string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, s)
}

func (l *sharedList) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}

func (l *sharedList) has(s string) bool { return slices.Contains(l.all(), s) }
func (l *sharedList) len() int          { return len(l.all()) }
