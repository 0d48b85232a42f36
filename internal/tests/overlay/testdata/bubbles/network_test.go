package bubbles

import (
	"bufio"
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/httpclient"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// These tests use package ringtailtest.

// dialEcho returns a connection to an echo server.
func dialEcho(network *ringtailtest.Network) net.Conn {
	go serveEcho(listen(network.Host("server")))
	return must(network.Host("client").Net().Dial("tcp", "server:80"))
}

// The test's own goroutine registers its waiter too late. Package ringtailtest is among the callers
// of that goroutine only, so a race in another one would be found even if that package hid races.
func TestNetworkLateWaiter(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		conn := dialEcho(network)
		var waiters sync.Map
		go func() {
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				if waiter, ok := waiters.Load(lines.Text()); ok {
					close(waiter.(chan bool))
				}
			}
		}()
		waiter := make(chan bool)
		fmt.Fprintln(conn, "request")
		waiters.Store("request", waiter) // the late waiter
		select {
		case <-waiter:
		case <-time.After(time.Minute):
			t.Error("the response is dropped")
		}
	})
}

func TestNetworkHangs(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		dialEcho(network).Read([]byte{0}) // the read
	})
}

func TestNetworkPolls(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		for range time.Tick(time.Minute) { // the loop
		}
	})
}

func TestNetworkLeaks(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		echo(dialEcho(network))
		go func() {
			make(chan bool) <- true // the leak
		}()
	})
}

func TestNetworkPanics(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		echo(dialEcho(network))
		panic("wrong") // the panic
	})
}

func TestNetworkParallel(t *testing.T) {
	t.Parallel()
	for i := range 3 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) { echo(dialEcho(network)) })
		})
	}
}

func TestNetworkResolves(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		network.Host("db.example.com")
		addrs, err := network.Host("client").Net().Resolver().LookupHost(t.Context(), "db.example.com.")
		if fmt.Sprint(addrs) != "[10.0.0.1]" {
			t.Error(addrs, err)
		}

		// Package net would sort two addresses with a socket of the kernel, and the search would skip the test.
		network.SetName("both", "db.example.com", "client")
		addrs, err = network.Host("other").Net().LookupHost(t.Context(), "both")
		if fmt.Sprint(addrs) != "[10.0.0.1 10.0.0.2]" {
			t.Error(addrs, err)
		}
	})
}

// The client's timeout is too short for a lost SYN.
func TestNetworkImpatient(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		shop := network.Open(ringtail.Config{Name: "shop", Seed: *serverSeed})
		go http.Serve(listen(shop), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		web := httpclient.New(network.Open(ringtail.Config{Name: "client", Seed: *clientSeed}).Net())
		web.Timeout = 900 * time.Millisecond
		start := time.Now()
		for i := range 20 {
			response, err := web.Get("http://shop/")
			if err != nil {
				t.Fatalf("request %d fails after %v", i, time.Since(start))
			}
			response.Body.Close()
			web.CloseIdleConnections()
		}
	})
}

var computeTime = flag.Duration("compute", 0, "the real time that TestNetworkComputes takes")

// TestNetworkComputes prints a hash of the frames of HTTP/2, and of the order of its goroutines.
// Meanwhile three goroutines wait for a mutex that a fourth holds across a read.
func TestNetworkComputes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "capture")
	order := make(chan int, 100)
	ringtailtest.Link{Faults: lossy}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		site := network.Open(ringtail.Config{Name: "site", Pcap: file}) // web dials the first host
		conn := dialEcho(network)
		var mu sync.Mutex
		var all sync.WaitGroup
		for i := range 4 {
			all.Go(func() {
				mu.Lock()
				defer mu.Unlock()
				for range 5 {
					echo(conn)
				}
			})
			all.Go(func() {
				for range cap(order) / 4 {
					time.Sleep(10 * time.Millisecond)
					compute(*computeTime / time.Duration(cap(order)))
					order <- i
				}
			})
		}
		web(true, true)(t, site, []*ringtail.Host{network.Host("browser")})
		all.Wait()
	})
	fmt.Printf("result: %s %x\n", t.Name(), sha256.Sum256(fmt.Append(must(os.ReadFile(file)), drain(order))))
}

// compute keeps the CPU busy for a duration of real time.
func compute(d time.Duration) {
	var start, now syscall.Timeval
	syscall.Gettimeofday(&start)
	for now = start; now.Nano()-start.Nano() < int64(d); syscall.Gettimeofday(&now) {
	}
}

// The failure depends on the seed of the runtime, and not on that of the link.
func TestNetworkDraws(t *testing.T) {
	ringtailtest.Link{}.Run(t, func(t *testing.T, _ *ringtailtest.Network) { t.Fatal("it draws", rand.Uint64()) })
}
