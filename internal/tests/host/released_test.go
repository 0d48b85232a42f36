package host_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// callMemory is memory of the program that a call gets, as a buffer or as a value of its context.
type callMemory [48 << 10]byte

type memoryKey struct{}

// A releaseTest has two hosts. Each frame is delayed, so that calls have to wait.
type releaseTest struct {
	*testing.T
	client, server *ringtail.Host
	ln             net.Listener    // of the server, on port 7
	serving        context.Context // outlives the call, as the context of a server does
}

func (r releaseTest) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r releaseTest) contextWith(m *callMemory) context.Context {
	return context.WithValue(r.serving, memoryKey{}, m)
}

// connect returns both ends of a connection, which stay open.
func (r releaseTest) connect(ctx context.Context) (atClient, atServer net.Conn) {
	atClient, err := r.client.Net().DialContext(ctx, "tcp", "10.0.0.1:7")
	r.must(err)
	atServer, err = r.ln.Accept()
	r.must(err)
	return atClient, atServer
}

// datagramSockets returns a socket of the client that is connected to one of the server.
func (r releaseTest) datagramSockets() (atClient, atServer *api.PacketConn) {
	s, err := r.server.Net().ListenPacket("udp", ":7")
	r.must(err)
	c, err := r.client.Net().Dial("udp", "10.0.0.1:7")
	r.must(err)
	return c.(*api.PacketConn), s.(*api.PacketConn)
}

// finishedCalls are calls that get the memory m. Their sockets stay open.
var finishedCalls = map[string]func(r releaseTest, m *callMemory){
	"dial": func(r releaseTest, m *callMemory) { r.connect(r.contextWith(m)) },
	"refused dial": func(r releaseTest, m *callMemory) {
		if _, err := r.client.Net().DialContext(r.contextWith(m), "tcp", "10.0.0.1:8"); err == nil {
			r.Error("the dial succeeds")
		}
	},
	"canceled dial": func(r releaseTest, m *callMemory) {
		ctx, cancel := context.WithCancel(r.contextWith(m))
		time.AfterFunc(time.Second, cancel)
		if _, err := r.client.Net().DialContext(ctx, "tcp", "10.0.0.9:7"); !errors.Is(err, context.Canceled) {
			r.Error(err)
		}
	},
	"lookup": func(r releaseTest, m *callMemory) {
		r.client.Net().SetNames(api.Names{Servers: []netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:53")}})
		if _, err := r.client.Net().DialContext(r.contextWith(m), "tcp", "name.test:7"); !errors.As(err, new(*net.DNSError)) {
			r.Error(err)
		}
	},
	"wait": func(r releaseTest, m *callMemory) {
		ctx, cancel := context.WithCancel(r.contextWith(m))
		defer cancel()
		lib := r.client.LibOS()
		qd, err := lib.Socket(api.TCP)
		r.must(err)
		token, err := lib.Connect(qd, netip.MustParseAddrPort("10.0.0.1:7"))
		r.must(err)
		_, err = lib.Wait(ctx, token)
		r.must(err)
	},
	"read": func(r releaseTest, m *callMemory) {
		c, s := r.connect(context.Background())
		c.Write(make([]byte, 3000))
		_, err := io.ReadAtLeast(s, m[:], 3000)
		r.must(err)
	},
	"read past its deadline": func(r releaseTest, m *callMemory) {
		c, _ := r.connect(context.Background())
		c.SetDeadline(time.Now().Add(time.Second))
		if _, err := c.Read(m[:]); !errors.Is(err, os.ErrDeadlineExceeded) {
			r.Error(err)
		}
	},
	"writes": func(r releaseTest, m *callMemory) {
		c, _ := r.connect(context.Background())
		for _, size := range []int{len(m), 10} {
			_, err := c.Write(m[:size])
			r.must(err)
		}
	},
	"write past its deadline": func(r releaseTest, m *callMemory) {
		c, _ := r.connect(context.Background())
		c.SetDeadline(time.Now().Add(time.Second))
		for err := error(nil); err == nil; {
			_, err = c.Write(m[:])
		}
	},
	"stopped AfterReadable": func(r releaseTest, m *callMemory) {
		c, _ := r.connect(context.Background())
		c.(*api.Conn).AfterReadable(func() { m[0]++ })()
	},
	"datagram": func(r releaseTest, m *callMemory) {
		c, s := r.datagramSockets()
		for _, size := range []int{10, 10, 5000} { // the first one waits for ARP, and the last one is fragmented
			_, err := c.Write(m[:size])
			r.must(err)
			_, err = s.Read(m[:])
			r.must(err)
		}
	},
	"batch of datagrams": func(r releaseTest, m *callMemory) {
		c, s := r.datagramSockets()
		for range 2 {
			_, err := c.WriteBatch([]api.Message{{Buffers: [][]byte{m[:10], m[10:20]}}, {Buffers: [][]byte{m[:20]}}})
			r.must(err)
			_, err = s.ReadBatch([]api.Message{{Buffers: [][]byte{m[:100]}}, {Buffers: [][]byte{m[100:]}}})
			r.must(err)
		}
	},
}

// A host keeps neither the context nor the buffers of a call that has returned. Package net does not either.
func TestFinishedCallsAreReleased(t *testing.T) {
	for name, cfg := range map[string]ringtail.Config{"ringtail": {}, "gvisor": {TCP: "gvisor"}, "cores": {Cores: 2}} {
		for callName, call := range finishedCalls {
			t.Run(name+"/"+callName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					open := func(addr string) *ringtail.Host {
						cfg.HAL, cfg.Name, cfg.Addrs, cfg.Faults = "loopback:released", addr, prefixes(addr+"/24"), "delay=5ms"
						h, err := ringtail.Open(cfg)
						if err != nil {
							t.Fatal(err)
						}
						t.Cleanup(func() { h.Close() })
						return h
					}
					r := releaseTest{T: t, server: open("10.0.0.1"), client: open("10.0.0.2"), serving: t.Context()}
					ln, err := r.server.Net().Listen("tcp", ":7")
					r.must(err)
					r.ln = ln

					m := new(callMemory)
					left := weak.Make(m)
					call(r, m)
					synctest.Wait()
					if runtime.GC(); left.Value() != nil {
						t.Error("the memory is still reachable")
					}
				})
			})
		}
	}
}
