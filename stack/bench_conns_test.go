package stack_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// BenchmarkConnections measures an echo of 64 bytes on one of many connections, which are
// used one after the other. One goroutine serves all of them, and another runs all clients.
// B/conn is the memory of both ends of an idle connection, with a pending pop on each: heap
// and goroutine stacks, gVisor's part included.
func BenchmarkConnections(b *testing.B) {
	for _, n := range []int{1, 100, 10_000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) { connections(b, n) })
	}
}

func connections(b *testing.B, n int) {
	client, server, addr := nets(b, stack.Config{Limits: stack.Limits{ConnsPerPeer: n}})
	ctx, stop := context.WithCancel(context.Background())
	ln, done := make(chan error, 1), make(chan error, 1)
	go func() { done <- serveConns(ctx, server, netip.MustParseAddrPort(addr), ln) }()
	if err := <-ln; err != nil {
		b.Fatal(err)
	}
	before := held()
	wait := named(b, client)
	conns := make([]api.QD, n)
	pops := make([]api.Token, n)
	for i := range conns {
		qd, err := client.Socket(api.TCP)
		if err != nil {
			b.Fatal(err)
		}
		wait(client.Connect(qd, netip.MustParseAddrPort(addr)))
		if pops[i], err = client.Pop(qd); err != nil {
			b.Fatal(err)
		}
		conns[i] = qd
	}
	out, i := api.SGAOf(make([]byte, message)), 0
	round := func() {
		wait(client.Push(conns[i], out))
		wait(pops[i], nil).SGA.Free()
		pops[i], _ = client.Pop(conns[i])
		i = (i + 1) % n
	}
	for range n { // every connection has been used
		round()
	}
	perConn := float64(held()-before) / float64(n)
	rounds(b, round)
	b.ReportMetric(perConn, "B/conn")
	stop()
	if err := <-done; err != ctx.Err() {
		b.Fatal(err)
	}
}

// serveConns echoes until ctx ends. It sends nil to ready when it listens, or the error.
func serveConns(ctx context.Context, lib *api.LibOS, addr netip.AddrPort, ready chan<- error) error {
	ln, err := lib.Socket(api.TCP)
	if err == nil {
		err = lib.Bind(ln, addr)
	}
	if err == nil {
		err = lib.Listen(ln, 128)
	}
	if err == nil {
		_, err = lib.Accept(ln)
	}
	ready <- err
	for c, err := range lib.Completions(ctx) {
		switch {
		case err != nil:
			return err
		case errors.Is(c.Err, syscall.ECONNRESET):
			lib.AsyncClose(c.QD)
		case c.Op == api.OpClose:
		case c.Err != nil || c.EOF:
			c.SGA.Free()
			return c.Err
		case c.Op == api.OpAccept:
			lib.Pop(c.New)
			lib.Accept(ln)
		case c.Op == api.OpPop:
			lib.Push(c.QD, c.SGA)
		default:
			c.SGA.Free()
			lib.Pop(c.QD)
		}
	}
	return nil
}

// held returns how many bytes of heap and goroutine stacks are in use.
func held() int64 {
	runtime.GC()
	runtime.GC() // the second one empties sync.Pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

// BenchmarkGoroutines measures an echo of 64 bytes on several connections of the net API at
// once, with a goroutine for each end. One op is one echo.
func BenchmarkGoroutines(b *testing.B) {
	for _, n := range []int{4, 64} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			l, dial := netListen(b)
			goroutines(b, n, l, dial)
		})
	}
}

func goroutines(b *testing.B, n int, l net.Listener, dial dialer) {
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go echo(c)
		}
	}()
	conns := make([]net.Conn, n)
	for i := range conns {
		c, err := dial(context.Background(), "tcp", l.Addr().String())
		if err != nil {
			b.Fatal(err)
		}
		defer c.Close()
		exchange(b, c, make([]byte, message))
		conns[i] = c
	}
	b.ResetTimer()
	start := cpu()
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() {
			buf := make([]byte, message)
			for range (b.N + i) / n {
				exchange(b, c, buf)
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(cpu()-start)/float64(b.N), "cpu-ns/op")
}

// BenchmarkShortConnections measures a whole connection: it is dialed, carries one message each
// way, and is closed by the client and then by the server. One op is one connection.
func BenchmarkShortConnections(b *testing.B) {
	for _, e := range []struct {
		name string
		run  func(*testing.B)
	}{
		{"1g/gvisor", bareShort},
		{"2g/net", func(b *testing.B) { connShort(b, netListen) }},
		{"2g/reset", resetShort},
		{"2g/kernel", func(b *testing.B) { connShort(b, kernelListen) }},
	} {
		b.Run(e.name, func(b *testing.B) {
			b.ReportAllocs()
			e.run(b)
		})
	}
}

func bareShort(b *testing.B) {
	client, server := bareHosts(b, false, true)
	ln := server.listen()
	rounds(b, func() {
		connect(b, client, server, ln)
		client.must(client.write())
		server.rest.Process()
		server.must(server.read())
		server.must(server.write())
		client.rest.Process()
		client.must(client.read())
		client.ep.Close()
		turn(client, server)
		server.ep.Close()
		turn(client, server)
	})
	ln.Close()
}

func connShort(b *testing.B, listen listen) {
	l, dial := listen(b)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			echo(c)
		}
	}()
	buf := make([]byte, message)
	rounds(b, func() {
		c, err := dial(context.Background(), "tcp", l.Addr().String())
		if err != nil {
			b.Fatal(err)
		}
		exchange(b, c, buf)
		c.Close()
	})
	l.Close()
	<-done
}

// resetShort has a server on the queue API, and a client that closes by a reset, which leaves no TIME-WAIT.
func resetShort(b *testing.B) {
	client, server, addr := nets(b, stack.Config{})
	ctx, stop := context.WithCancel(context.Background())
	ln, done := make(chan error, 1), make(chan error, 1)
	go func() { done <- serveConns(ctx, server, netip.MustParseAddrPort(addr), ln) }()
	if err := <-ln; err != nil {
		b.Fatal(err)
	}
	buf := make([]byte, message)
	rounds(b, func() {
		c, err := client.Net().Dial("tcp", addr)
		if err != nil {
			b.Fatal(err)
		}
		exchange(b, c, buf)
		c.(*api.Conn).SetLinger(0)
		c.Close()
	})
	stop()
	<-done
}
