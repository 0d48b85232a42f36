// Package bubbles has tests that use testing/synctest, and do not know package sim.
package bubbles

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// TestRepeatsChance prints each source of chance in a line of its own. Its bubbles are parallel.
func TestRepeatsChance(t *testing.T) {
	for name, source := range map[string]func() any{
		"crypto/rand": func() any { return rand.Text() },
		"math/rand":   func() any { return mathrand.Uint64() },
		"goroutines":  func() any { return orderAfter(0) },
		"timers":      func() any { return orderAfter(time.Second) },
		"maps": func() any {
			numbers := map[int]bool{}
			for i := range 1000 {
				numbers[i] = true
			}
			return slices.Collect(maps.Keys(numbers))[:8]
		},
		"select": func() any {
			c := make(chan int, 64)
			for range cap(c) {
				select {
				case c <- 0:
				case c <- 1:
				}
			}
			return drain(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { fmt.Println("result:", t.Name(), source()) })
		})
	}
}

func TestSharesMutex(t *testing.T) {
	var mu sync.Mutex
	mu.Lock()
	go func() {
		defer mu.Unlock()
		stacks := make([]byte, 1<<20)
		for !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "[sync.Mutex.Lock, synctest") {
			time.Sleep(time.Millisecond)
		}
	}()
	synctest.Test(t, func(*testing.T) { mu.Lock() })
}

func orderAfter(d time.Duration) []int {
	c := make(chan int, 40)
	together(cap(c), func(i int) {
		time.Sleep(d)
		c <- i
	})
	return drain(c)
}

func together(n int, f func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
}

func drain(c chan int) (all []int) {
	for len(c) > 0 {
		all = append(all, <-c)
	}
	return all
}

// A program uses a server and two clients. The server listens at 10.0.0.1:80.
type program func(t *testing.T, host *ringtail.Host, clients []*ringtail.Host)

var programs = map[string]program{
	"clients": func(t *testing.T, host *ringtail.Host, clients []*ringtail.Host) {
		go serveEcho(listen(host))
		together(4, func(i int) { echo(dial(clients[i%2])) })
	},
	"partition": func(t *testing.T, host *ringtail.Host, clients []*ringtail.Host) {
		go serveEcho(listen(host))
		conn := dial(clients[0])
		clients[0].SetFaults("drop=100%")
		time.AfterFunc(3*time.Second, func() { clients[0].SetFaults(lossy) })
		echo(conn)
	},
	"mutex": func(t *testing.T, host *ringtail.Host, clients []*ringtail.Host) {
		go serveEcho(listen(host))
		conn := dial(clients[0])
		var mu sync.Mutex
		together(4, func(int) {
			mu.Lock()
			defer mu.Unlock()
			echo(conn)
		})
	},
	"queues": func(t *testing.T, host *ringtail.Host, clients []*ringtail.Host) {
		s := &server.Server{Handler: (*server.Conn).Write}
		must(s.Listen(host.LibOS(), netip.MustParseAddrPort("10.0.0.1:80")))
		ctx, stop := context.WithCancel(t.Context())
		go func() {
			defer stop()
			together(4, func(i int) {
				conn := dial(clients[i%2])
				defer conn.Close()
				echo(conn)
			})
		}()
		s.Serve(ctx)
	},
	"pool":  web(false, false),
	"TLS":   web(true, false),
	"HTTP2": web(true, true),
}

const lossy = "drop=2%,delay=10ms,rate=1gbit"

// TestRepeatsFrames prints a hash of the server's capture for each program.
func TestRepeatsFrames(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(programs)) {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "capture")
			synctest.Test(t, func(t *testing.T) {
				var hosts []*ringtail.Host
				for i, pcap := range []string{file, "", ""} {
					hosts = append(hosts, open(t, i+1, ringtail.Config{Faults: lossy, Seed: mathrand.Uint64(), Pcap: pcap}))
				}
				programs[name](t, hosts[0], hosts[1:])
			})
			fmt.Printf("result: %s %x\n", t.Name(), sha256.Sum256(must(os.ReadFile(file))))
		})
	}
}

func open(t *testing.T, number int, c ringtail.Config) *ringtail.Host {
	c.HAL, c.Addrs = "loopback:lan", []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.0.0.%d/24", number))}
	host := must(ringtail.Open(c))
	t.Cleanup(func() { host.Close() })
	return host
}

func listen(host *ringtail.Host) net.Listener { return must(host.Net().Listen("tcp", ":80")) }

// dial retries, because three lost ARP requests end a dial.
func dial(host *ringtail.Host) net.Conn {
	for {
		if conn, err := host.Net().Dial("tcp", "10.0.0.1:80"); err == nil {
			return conn
		}
	}
}

func serveEcho(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		go io.Copy(conn, conn)
	}
}

func echo(conn net.Conn) {
	for _, n := range []int{1, 3000, 100} {
		must(conn.Write(make([]byte, n)))
		must(io.ReadFull(conn, make([]byte, n)))
	}
}

// web returns a program in which four goroutines share one client of net/http.
func web(withTLS, withHTTP2 bool) program {
	return func(t *testing.T, host *ringtail.Host, clients []*ringtail.Host) {
		handler := func(w http.ResponseWriter, r *http.Request) { w.Write(must(io.ReadAll(r.Body))) }
		site := &httptest.Server{Listener: listen(host), Config: &http.Server{Handler: http.HandlerFunc(handler)}, EnableHTTP2: withHTTP2}
		url := "http://example.com/"
		if withTLS {
			url = "https://example.com/"
			site.StartTLS()
		} else {
			site.Start()
		}
		defer site.Close()
		client := site.Client()
		client.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
			return dial(clients[0]), nil
		}
		together(4, func(i int) {
			for range 3 {
				response := must(client.Post(url, "", strings.NewReader(strings.Repeat("x", 1000*i))))
				must(io.Copy(io.Discard, response.Body))
				response.Body.Close()
				if (response.ProtoMajor == 2) != withHTTP2 {
					t.Error("the protocol is", response.Proto)
				}
			}
		})
		time.Sleep(time.Minute) // for dials whose requests have found another connection
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
