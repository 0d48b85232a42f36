package sim

import (
	"context"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "burn" {
		burnUntilEnd()
	}
	goleak.VerifyTestMain(m)
}

// echo starts a server that returns datagrams, on port 7.
func echo(w *World, h *Host) {
	c, err := h.Net().ListenPacket("udp", ":7")
	if err != nil {
		w.T.Fatal(err)
	}
	go echotest.ServePackets(c)
}

// A prober sends datagrams to an echo server.
type prober struct {
	w *World
	c net.Conn
}

func probe(w *World, from *Host, to string) prober {
	c, err := from.Net().Dial("udp", to)
	if err != nil {
		w.T.Fatal(err)
	}
	return prober{w, c}
}

// ask sends a datagram, and returns how long the answer took, or 0 if there was none within a
// second.
func (p prober) ask(size int) time.Duration {
	p.w.T.Helper()
	begin := time.Now()
	buf := make([]byte, 9000)
	if _, err := p.c.Write(pattern(size)); err != nil {
		p.w.T.Error(err)
	}
	p.c.SetReadDeadline(begin.Add(time.Second))
	if n, err := p.c.Read(buf); err == nil && n == size {
		return time.Since(begin)
	} else if err == nil {
		p.w.T.Errorf("%d bytes came back, not %d", n, size)
	}
	return 0
}

// stepped makes a transfer with one goroutine, which waits for the completions of both hosts.
func stepped(t *testing.T, seed uint64, size int) *World {
	t.Helper()
	w := New(seed)
	steppedTransfer(t, w, pattern(size))
	return w
}

// connected makes a connection between two hosts, and returns its ends.
func connected(t testing.TB, a, b *Host) (atA, atB api.QD) {
	t.Helper()
	la, lb := a.LibOS(), b.LibOS()
	listen := must1(lb.Socket(api.TCP))
	must(lb.Bind(listen, netip.MustParseAddrPort("0.0.0.0:7")))
	must(lb.Listen(listen, 8))
	accept := must1(lb.Accept(listen))
	qd := must1(la.Socket(api.TCP))
	connect := must1(la.Connect(qd, netip.AddrPortFrom(b.Addr(), 7)))
	if c := must1(la.Wait(context.Background(), connect)); c.Err != nil {
		t.Fatal(c.Err)
	}
	return qd, must1(lb.Wait(context.Background(), accept)).New
}

// steppedTransfer is stepped in a world that has no hosts yet.
func steppedTransfer(t *testing.T, w *World, data []byte) {
	t.Helper()
	size := len(data)
	a, b := w.Host("a"), w.Host("b")
	b.Cable(0).Set(badLink)
	la, lb := a.LibOS(), b.LibOS()
	qd, conn := connected(t, a, b)
	push := must1(la.Push(qd, api.SGAOf(data)))
	for got := 0; got < size; {
		c := must1(lb.Wait(context.Background(), must1(lb.Pop(conn))))
		if c.Err != nil || c.EOF {
			t.Fatalf("after %d bytes: %+v", got, c)
		}
		for _, s := range c.SGA.Segs {
			got += len(s)
		}
		c.SGA.Free()
	}
	if c := must1(la.Wait(context.Background(), push)); c.Err != nil {
		t.Error(c.Err)
	}
	must(la.Close(qd))
	w.RunFor(time.Minute)
}

func must1[T any](v T, err error) T {
	must(err)
	return v
}
