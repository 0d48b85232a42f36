package api_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/kernel"
	"github.com/ringtail-net/ringtail/stack"
)

// readable returns a channel that AfterReadable closes. A second call of its function would panic.
func readable(c net.Conn) (ran chan struct{}, stop func() bool) {
	ran = make(chan struct{})
	return ran, c.(*api.Conn).AfterReadable(func() { close(ran) })
}

func (r rig) netTest() netTest {
	return netTest{r.TB.(*testing.T), ours(r.server, r.addr), ours(r.client, r.addr)}
}

// readableEvents make a connection readable. The next Read returns bytes and err.
var readableEvents = []struct {
	name  string
	cause func(c, peer *api.Conn)
	bytes string
	err   error
}{
	{"bytes", func(_, peer *api.Conn) { must1(peer.Write([]byte("request"))) }, "request", nil},
	{"end", func(_, peer *api.Conn) { peer.Close() }, "", io.EOF},
	{"reset", func(_, peer *api.Conn) { peer.SetLinger(0); peer.Close() }, "", syscall.ECONNRESET},
	{"CloseRead", func(c, _ *api.Conn) { c.CloseRead() }, "", io.EOF},
	{"Close", func(c, _ *api.Conn) { c.Close() }, "", net.ErrClosed},
	{"past deadline", func(c, _ *api.Conn) { c.SetReadDeadline(time.Unix(1, 0)) }, "", os.ErrDeadlineExceeded},
	{"deadline", func(c, _ *api.Conn) { c.SetReadDeadline(time.Now().Add(time.Millisecond)) }, "", os.ErrDeadlineExceeded},
}

func TestAfterReadable(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		for _, e := range readableEvents {
			for _, before := range []bool{false, true} {
				c, peer := r.netTest().pair()
				if before {
					e.cause(c.(*api.Conn), peer.(*api.Conn))
				}
				ran, stop := readable(c)
				if !before {
					e.cause(c.(*api.Conn), peer.(*api.Conn))
				}
				<-ran
				ran, _ = readable(c) // nothing was read, so it is still readable
				<-ran
				p := make([]byte, 100)
				if n, err := c.Read(p); string(p[:n]) != e.bytes || !errors.Is(err, e.err) || stop() {
					t.Errorf("%s, before the call %v: Read = %q, %v", e.name, before, p[:n], err)
				}
			}
		}
	})
}

func TestAfterReadableStopAndExit(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		c, _ := r.netTest().pair()
		stop := c.(*api.Conn).AfterReadable(func() { t.Error("a stopped function has run") })
		other, _ := readable(c)
		if !stop() || stop() {
			t.Error("stop must report true, and then false")
		}
		r.server.Exit()
		<-other
		late, _ := readable(c)
		<-late
	})
}

func TestAfterReadableLosesNoByte(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		c, peer := r.netTest().pair()
		want := make([]byte, 256<<10)
		rand.NewChaCha8([32]byte{}).Read(want)
		go func() {
			defer peer.Close()
			for r, p := rand.New(rand.NewPCG(1, 1)), want; len(p) > 0; {
				p = p[must1(peer.Write(p[:min(len(p), 1+r.IntN(3000))])):]
			}
		}()
		var got []byte
		random, p := rand.New(rand.NewPCG(2, 2)), make([]byte, 6000)
		for err := error(nil); err != io.EOF; {
			switch ran, stop := readable(c); random.IntN(4) {
			case 0:
				<-ran
			case 1:
				stop()
			case 2:
				c.SetReadDeadline(time.Unix(1, 0))
				<-ran
				c.SetReadDeadline(time.Time{})
			}
			var n int
			if n, err = c.Read(p[:1+random.IntN(len(p))]); err != nil && err != io.EOF {
				t.Fatal(err)
			}
			got = append(got, p[:n]...)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("got %d bytes, which are not the %d that were sent", len(got), len(want))
		}
	})
}

// The function does not run for bytes that an earlier Read takes.
func TestAfterReadableWaitsBehindRead(t *testing.T) {
	inBubble(t, func(t *testing.T, r bubbleRig) {
		c, peer := r.netTest().pair()
		go c.Read(make([]byte, 1))
		synctest.Wait()
		ran, _ := readable(c)
		must1(peer.Write([]byte("a")))
		select {
		case <-ran:
			t.Error("the function has run without bytes")
		case <-time.After(testenv.Patience):
		}
		must1(peer.Write([]byte("b")))
		<-ran
	})
}

// The end of a transport starts a bounded number of functions at a time. Functions that block delay the others, and do not
// prevent them.
func TestAfterReadableAtExitIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := api.New(must1(newHost(stack.Config{})), api.Config{})
		ln := must1(l.Net().Listen("tcp", "127.0.0.1:80"))
		const slots, n = 256, 600
		var started atomic.Int64
		all := make(chan struct{})
		for range n / 2 {
			for _, c := range []net.Conn{must1(l.Net().Dial("tcp", "127.0.0.1:80")), must1(ln.Accept())} {
				c.(*api.Conn).AfterReadable(func() {
					if started.Add(1) == n {
						close(all)
					}
					<-all
				})
			}
		}
		must(l.Exit())
		if synctest.Wait(); started.Load() != slots {
			t.Errorf("%d of %d functions run at once, want %d", started.Load(), n, slots)
		}
		<-all
	})
}

// A Turner without a background poller runs no turn unless a goroutine waits. Its error ends the wait.
func TestAfterReadableRunsTurns(t *testing.T) {
	d := newTurnerStub()
	l := api.New(d, api.Config{})
	defer l.Exit()
	c := must1(l.Net().Dial("tcp", "10.0.0.1:7"))
	d.hold = true
	first, _ := readable(c)
	second, _ := readable(c)
	<-d.sleeps
	d.deadend.Store(true)
	d.Wake()
	<-first
	<-second
}

func TestAfterReadableOnNetSockets(t *testing.T) {
	l := api.New(must1(kernel.Open(netip.MustParseAddr("127.0.0.1"))), api.Config{})
	defer l.Exit()
	ln := must1((&api.ListenConfig{Net: l.Net(), NoNetSockets: true}).Listen(ctx, "tcp", ":0"))
	const n = 100
	runtime.GC() // while a collection frees their stacks, NumGoroutine counts the dead goroutines of earlier tests
	before := runtime.NumGoroutine()
	var peers [n]net.Conn
	var ran [n]chan struct{}
	for i := range n {
		peers[i] = must1(l.Net().Dial("tcp", ln.Addr().String()))
		ran[i], _ = readable(must1(ln.Accept()))
	}
	if more := runtime.NumGoroutine() - before; more > n/10 && runtime.GOOS == "linux" {
		t.Errorf("%d goroutines for %d connections", more, n)
	}
	for i := range n {
		must1(peers[i].Write([]byte("request")))
		<-ran[i]
	}
}
