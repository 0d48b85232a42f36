package stack

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// A loadedServer serves port 7 of a LibOS in the background, and calls work for each request.
type loadedServer func(t *testing.T, lib *api.LibOS, work func())

// shortenLoadPeriod makes a LibOS or a socket judge its load every 100 ms, if it measures its load.
func shortenLoadPeriod(owner any) {
	if !reflect.ValueOf(owner).Elem().FieldByName("load").IsNil() {
		*private[time.Duration](owner, "load.period") = 100 * time.Millisecond
	}
}

// popDatagrams binds a queue that may share its port, and starts n pops.
func popDatagrams(lib *api.LibOS, n int) {
	shortenLoadPeriod(lib)
	qd := must(lib.Socket(api.UDP))
	must(0, lib.SetOption(qd, api.ReuseAddr(true)))
	must(0, lib.Bind(qd, netip.MustParseAddrPort("[::]:7")))
	for range n {
		must(lib.Pop(qd))
	}
}

func serveByLoops(loops int) loadedServer {
	return func(_ *testing.T, lib *api.LibOS, work func()) {
		popDatagrams(lib, loops)
		for range loops {
			go func() {
				for c, err := range lib.Completions(context.Background()) {
					switch {
					case err != nil || c.Err != nil:
						return
					case c.Op == api.OpPop:
						work()
						lib.PushTo(c.QD, c.SGA, c.From)
					default:
						c.SGA.Free()
						lib.Pop(c.QD)
					}
				}
			}()
		}
	}
}

func serveByPoll(t *testing.T, lib *api.LibOS, work func()) {
	popDatagrams(lib, 1)
	go func() {
		for c := make([]api.Completion, 1); t.Context().Err() == nil; {
			if lib.Poll(c) == 0 {
				time.Sleep(50 * time.Microsecond)
				continue
			}
			c[0].SGA.Free()
			work()
			lib.Pop(c[0].QD)
		}
	}()
}

func serveByReaders(readers int, options ...api.Option) loadedServer {
	return func(t *testing.T, lib *api.LibOS, work func()) {
		config := api.ListenConfig{Net: lib.Net(), Options: options}
		conn := must(config.ListenPacket(t.Context(), "udp", ":7"))
		shortenLoadPeriod(conn)
		for range readers {
			go func() {
				for p := make([]byte, 10); ; work() {
					if _, _, err := conn.ReadFrom(p); err != nil {
						return
					}
				}
			}()
		}
	}
}

func serveByAccept(_ *testing.T, lib *api.LibOS, work func()) {
	ln := must(lib.Net().Listen("tcp", ":7"))
	shortenLoadPeriod(ln)
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			conn.Close()
			work()
		}
	}()
}

func onEachCore(serve loadedServer) loadedServer {
	return func(t *testing.T, lib *api.LibOS, work func()) {
		for _, core := range lib.PerCore() {
			serve(t, core, work)
		}
	}
}

func TestOneWarningNamesTheBottleneck(t *testing.T) {
	const fast, slow = 50 * time.Microsecond, 125 * time.Microsecond // 20 and 8 requests in a millisecond
	for _, test := range []struct {
		name        string
		serve       loadedServer
		network     string
		cores, cpus int
		perMilli    int // requests
		work        time.Duration
		busyCores   int // so many cores work half as long as the server
		want        string
	}{
		{"loop", serveByLoops(1), "udp", 2, 2, 20, fast, 0, "one completion loop"},
		{"loop with time to spare", serveByLoops(1), "udp", 2, 2, 12, fast, 0, ""},
		{"loops to spare", serveByLoops(50), "udp", 2, 2, 20, 900 * time.Microsecond, 0, ""},
		{"loop on one core", serveByLoops(1), "udp", 1, 2, 20, fast, 0, ""},
		{"loop on one CPU", serveByLoops(1), "udp", 2, 1, 20, fast, 0, ""},
		{"loop on each core", onEachCore(serveByLoops(1)), "udp", 2, 2, 40, fast, 0, ""},
		{"polling loop", serveByPoll, "udp", 2, 2, 20, fast, 0, "one completion loop"},
		{"polling loop with time to spare", serveByPoll, "udp", 2, 2, 12, fast, 0, ""},
		{"socket", serveByReaders(1), "udp", 2, 2, 20, fast, 0, "one UDP socket"},
		{"socket with two readers", serveByReaders(2), "udp", 2, 2, 20, 2 * fast, 0, "one UDP socket"},
		{"slow reader", serveByReaders(1), "udp", 2, 2, 8, slow, 0, ""},
		{"socket with time to spare", serveByReaders(1), "udp", 2, 2, 12, fast, 0, ""},
		{"socket with readers to spare", serveByReaders(50), "udp", 2, 2, 20, time.Millisecond, 0, ""},
		{"socket that waits for its core", serveByReaders(1), "udp", 2, 2, 12, fast, 1, "one UDP socket"},
		{"socket beside work on all cores", serveByReaders(1), "udp", 2, 2, 12, fast, 2, ""},
		{"socket that shares its port", serveByReaders(1, api.ReuseAddr(true)), "udp", 2, 2, 20, fast, 0, ""},
		{"listener", serveByAccept, "tcp", 2, 2, 20, fast, 0, "one listener"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// The warning needs several CPUs, and "ringtail sim test" begins each bubble with one.
				defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(test.cpus))
				a, b := pair(t, Config{Cores: test.cores, NoAddressCheck: true}, loopback.Config{Queues: test.cores})
				var log bytes.Buffer
				client := api.New(a, api.Config{})
				server := api.New(b, api.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
				t.Cleanup(func() {
					client.Exit()
					server.Exit()
					time.Sleep(time.Second) // the servers finish their work
				})
				test.serve(t, server, func() {
					time.Sleep(test.work)
					for k := range test.busyCores { // turns take no virtual time
						private[atomic.Int64](&b.all[k].loop, "usage.busy").Add(int64(test.work / 2))
					}
				})
				conns := make([]net.Conn, test.perMilli)
				for range 260 { // two periods
					for i := range conns {
						if conns[i] == nil || test.network == "tcp" {
							conns[i] = must(client.Net().Dial(test.network, "10.0.0.2:7"))
						}
						if test.network == "tcp" {
							conns[i].Close()
						} else {
							must(conns[i].Write([]byte("request")))
						}
					}
					time.Sleep(time.Millisecond)
				}
				synctest.Wait()
				lines := strings.Count(log.String(), "\n")
				if lines != min(len(test.want), 1) || !strings.Contains(log.String(), test.want) {
					t.Errorf("the log is %q, want %q once", &log, test.want)
				}
			})
		})
	}
}
