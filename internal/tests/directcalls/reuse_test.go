package directcalls

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// isReused reports whether a closed connection has given its memory away. Close declines to if the
// core is busy.
func isReused(c *api.Conn) bool { return reflect.ValueOf(c).Elem().FieldByName("s").IsNil() }

// A method that forgets that a closed Conn has no socket crashes here, even one that is added later.
func TestEveryMethodIsSafeAfterClose(t *testing.T) {
	arguments := []any{
		make([]byte, 1), time.Unix(1, 0), 0, false, time.Second, net.KeepAliveConfig{}, api.NoDelay(false),
		func() {}, bytes.NewBufferString("stale"), direct.Read{Buffer: make([]byte, 1)}, new(api.SGA),
	}
	onConns(t, func(t *testing.T, _ *ringtail.Host, connect connector) {
		var c *api.Conn
		testenv.WaitUntil(t, "a connection's memory is reused", func() bool {
			var far *api.Conn
			c, far = connect()
			c.Close()
			far.Close()
			return isReused(c)
		})
		next, far := connect()
		for _, v := range []reflect.Value{reflect.ValueOf(c), reflect.ValueOf(friend.Of(c))} {
			for i := range v.NumMethod() {
				method, name := v.Method(i), v.Type().Method(i).Name
				var in []reflect.Value
				for parameter := range method.Type().Ins() {
					k := slices.IndexFunc(arguments, func(a any) bool { return reflect.TypeOf(a).AssignableTo(parameter) })
					if k < 0 {
						t.Fatalf("add a %v to the arguments, for %s", parameter, name)
					}
					in = append(in, reflect.ValueOf(arguments[k]))
				}
				arguments[8] = bytes.NewBufferString("stale") // the call may drain it
				for _, out := range method.Call(in) {
					if err, _ := out.Interface().(error); out.Type() == reflect.TypeFor[error]() && !errors.Is(err, net.ErrClosed) {
						t.Errorf("%s returns %v", name, err)
					}
				}
			}
		}
		if _, err := api.WriteBuffers(c, &net.Buffers{[]byte("stale")}); !errors.Is(err, net.ErrClosed) {
			t.Errorf("WriteBuffers returns %v", err)
		}
		wantExchange(t, next, far)
	})
}

// wantExchange checks that a byte passes in each direction, and nothing else.
func wantExchange(t *testing.T, c, far *api.Conn) {
	t.Helper()
	far.SetDeadline(patience())
	go far.Write([]byte("x"))
	p := make([]byte, 9)
	n, err := c.Read(p)
	c.Write([]byte("y"))
	m, _ := far.Read(p[n:])
	if string(p[:n+m]) != "xy" {
		t.Fatalf("the connection has carried %q: %v", p[:n+m], err)
	}
}

func options(c *api.Conn) (all []api.Option) {
	for _, o := range []api.Option{api.NoDelay(false), api.KeepAlive{}, api.Linger(0), api.ReadBuffer(0), api.WriteBuffer(0)} {
		all = append(all, must(c.Option(o)))
	}
	return all
}

func TestNextConnStartsClean(t *testing.T) {
	onConns(t, func(t *testing.T, _ *ringtail.Host, connect connector) {
		c, far := connect()
		fresh := options(c)
		for i := range 60 {
			c.SetNoDelay(false)
			c.SetKeepAlive(false)
			c.SetReadBuffer(5000)
			c.SetWriteBuffer(5000)
			c.SetLinger(-(i % 2))
			c.SetDeadline(time.Now().Add(time.Duration(i%5-1) * 300 * time.Microsecond))
			[]func() error{c.CloseRead, c.CloseWrite, far.CloseWrite, far.Close}[i%4]()
			c.Close()
			far.Close()
			c, far = connect()
			if got := options(c); !reflect.DeepEqual(got, fresh) {
				t.Fatalf("a new connection has the options %v, want %v", got, fresh)
			}
			wantExchange(t, c, far)
		}
	})
}

func TestControlReachesNoLaterConn(t *testing.T) {
	own, peer := openPair(t, 1)
	ln := must(peer.Net().Listen("tcp", peerAddr))
	var stale func(api.Option) error
	d := api.Dialer{Net: own.Net(), Control: func(_ context.Context, _, _ string, set func(api.Option) error) error {
		stale = set
		return nil
	}}
	for range 10 {
		must(d.Dial("tcp", peerAddr)).Close()
		stale(api.NoDelay(false)) // must not crash
		next := must(own.Net().Dial("tcp", peerAddr)).(*api.Conn)
		stale(api.NoDelay(false))
		if must(next.Option(api.NoDelay(false))) != api.NoDelay(true) {
			t.Fatal("the function set of an earlier dial has changed this connection")
		}
		next.Close()
		must(ln.Accept()).Close()
		must(ln.Accept()).Close()
	}
}

// Every connection carries only its own byte, while Close races with its other calls, and at last with
// the host's Close.
func TestCloseRacesWithCalls(t *testing.T) {
	expected := []error{nil, io.EOF, net.ErrClosed, os.ErrDeadlineExceeded, syscall.ECONNRESET, syscall.EPIPE}
	onConns(t, func(t *testing.T, own *ringtail.Host, connect connector) {
		random := rand.New(rand.NewPCG(1, 2))
		var all sync.WaitGroup
		for i := range testenv.Size(100, 500, 20_000) {
			c, far := connect()
			id, delay := []byte{byte(i)}, time.Duration(random.IntN(100))*time.Microsecond
			wantOwn := func(p []byte, err error) {
				if bytes.Count(p, id) != len(p) || !slices.ContainsFunc(expected, func(e error) bool { return errors.Is(err, e) }) {
					t.Errorf("connection %d has read %v, %v", id[0], p, err)
				}
			}
			read := func() {
				p := make([]byte, 4)
				n, err := c.Read(p)
				wantOwn(p[:n], err)
			}
			all.Go(func() {
				far.Write(id)
				wantOwn(io.ReadAll(far))
				far.Close()
			})
			calls := []func(){
				read,
				read,
				func() { c.Write(id) },
				func() { c.SetNoDelay(false) },
				func() { c.CloseWrite() },
				func() { c.SetDeadline(time.Now().Add(delay)) },
				func() { c.SetReadDeadline(time.Unix(1, 0)) },
				func() { c.AfterReadable(func() { c.Close() })() },
				func() { all.Add(1); c.AfterReadable(func() { read(); c.Close(); all.Done() }) },
				func() { var b bytes.Buffer; _, err := io.Copy(&b, c); wantOwn(b.Bytes(), err) },
			}
			group := []func(){func() { c.Close() }}
			for range random.IntN(4) {
				group = slices.Insert(group, random.IntN(len(group)+1), calls[random.IntN(len(calls))])
			}
			for _, call := range group {
				all.Go(call)
			}
		}
		all.Wait()
		last := []io.Closer{own}
		for range 50 {
			c, _ := connect()
			last = append(last, c)
		}
		for _, c := range last {
			all.Go(func() { c.Close() })
		}
		all.Wait()
	})
}

// A closed Conn that the program keeps must not keep its successor open, and one that the program
// drops must not close it.
func TestCollectorClosesOnlyForgottenConns(t *testing.T) {
	own, peer := openPair(t, 1)
	connect := connectTo(peer, own, peerAddr)
	closeOne := func() *api.Conn {
		c, far := connect()
		c.Close()
		far.Close()
		return c
	}
	for i := range uint64(4) {
		closeOne()
		inUse, itsPeer := connect()
		kept := closeOne()
		forgotten, far := connect()
		forgotten.SetDeadline(time.Now().Add(time.Hour))
		testenv.WaitUntil(t, "the forgotten connection is closed", func() bool {
			runtime.GC()
			return own.Counters().TCP.Forgotten > i
		})
		if _, err := far.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the peer of the forgotten connection reads %v", err)
		}
		wantExchange(t, inUse, itsPeer)
		for _, c := range []*api.Conn{inUse, itsPeer, kept, far} {
			c.Close()
		}
	}
}

// A lateTransport has timers that never fire. Those of an hour or more cannot be stopped either, as
// if their functions had just begun.
type lateTransport struct {
	*stack.Host
	armed *atomic.Int32
}

type lateTimer struct {
	armed    *atomic.Int32
	hasBegun bool
}

func (l lateTransport) DirectParts() direct.Parts { return direct.Of(l.Host) }
func (lateTransport) Now() time.Time              { return time.Now() }

func (l lateTransport) AfterFunc(d time.Duration, _ func()) api.Timer {
	l.armed.Add(1)
	return lateTimer{l.armed, d >= time.Hour}
}

func (t lateTimer) Stop() bool {
	t.armed.Add(-1)
	return !t.hasBegun
}

// The timer of a deadline points into the memory that Close gives to the next connection.
func TestNoTimerReachesTheNextConn(t *testing.T) {
	own, peer := openPair(t, 1)
	transport := lateTransport{own.Transport().(*stack.Host), new(atomic.Int32)}
	lib := api.New(transport, api.Config{})
	defer lib.Exit()
	ln := must(lib.Net().Listen("tcp", ownAddr))
	closeWithDeadline := func(d time.Duration) (reused bool) {
		defer must(peer.Net().Dial("tcp", ownAddr)).Close()
		c := must(ln.Accept()).(*api.Conn)
		c.SetDeadline(time.Now().Add(d))
		c.Close()
		if n := transport.armed.Load(); n != 0 {
			t.Fatalf("Close has left %d timers armed", n)
		}
		return isReused(c)
	}
	for range 10 {
		testenv.WaitUntil(t, "a connection's memory is reused", func() bool { return closeWithDeadline(time.Hour / 2) })
		if closeWithDeadline(2 * time.Hour) {
			t.Fatal("a connection's memory is reused while its timer runs")
		}
	}
}

// A connection has the memory for one parked read, so a second read must not take it.
func TestConcurrentReadsKeepTheirBuffers(t *testing.T) {
	onConns(t, func(t *testing.T, own *ringtail.Host, connect connector) {
		c, far := connect()
		c.SetDeadline(patience())
		var buffers [2][1]byte
		var readers sync.WaitGroup
		for i := range buffers {
			readers.Go(func() {
				if n, err := c.Read(buffers[i][:]); n != 1 {
					t.Errorf("read %d returns %d, %v", i, n, err)
				}
			})
			testenv.WaitUntil(t, "the read waits", func() bool { return own.Stats().Waiting > i })
		}
		must(far.Write([]byte("ab")))
		readers.Wait()
		if buffers != [2][1]byte{{'a'}, {'b'}} {
			t.Errorf("the reads have got %q", buffers)
		}
	})
}
