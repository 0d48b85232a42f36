//go:build unix

package gateway

import (
	"context"
	"io"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A wrapped connection hides its type, as that of a proxy protocol does.
type wrapped struct{ net.Conn }

func (w wrapped) CloseWrite() error { return w.Close() }

// Relays that have carried a message, and wait for the next, hold no large buffer.
func TestIdleRelaysHoldNoLargeBuffer(t *testing.T) {
	const relays, allowed = 100, 24 << 10 // bytes for each relay, with its sockets
	host := open(t, ringtail.Config{HAL: "loopback:", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}, NoAddressCheck: true}).Net()
	server := must(net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer server.Close()
	server.SetDeadline(time.Now().Add(testenv.Patience))
	ln := must(host.Listen("tcp", "127.0.0.1:0"))
	message := make([]byte, 10_000)

	// Each function starts a relay, and passes a message through it.
	for name, start := range map[string]func(ctx context.Context, running *sync.WaitGroup){
		"wrapped stream": func(ctx context.Context, running *sync.WaitGroup) {
			c, client := must(host.Dial("tcp", ln.Addr().String())), must(ln.Accept())
			target, far := net.Pipe()
			running.Go(func() { Join(ctx, client, wrapped{target}, nil); c.Close() })
			must(far.Write(message))
			must(io.ReadFull(c, message))
		},
		"conversation": func(ctx context.Context, running *sync.WaitGroup) {
			c := must(host.ListenPacket("udp4", "127.0.0.1:0"))
			client, target := must(host.Dial("udp4", c.LocalAddr().String())), must(net.Dial("udp4", server.LocalAddr().String()))
			running.Go(func() { Join(ctx, client, target, nil); c.Close() })
			must(c.WriteTo(message[:1000], client.LocalAddr()))
			must(server.Read(message))
		},
		"packets": func(ctx context.Context, running *sync.WaitGroup) {
			// JoinPackets keeps addresses, so c has the same one in the host as the server has on the machine.
			c := must(host.ListenPacket("udp4", server.LocalAddr().String())).(*api.PacketConn)
			defer c.Close()
			client, target := must(host.ListenPacket("udp4", "127.0.0.1:0")), must(net.ListenPacket("udp4", "127.0.0.1:0"))
			running.Go(func() { JoinPackets(ctx, client, target, nil) })
			must(c.WriteTo(message[:1000], client.LocalAddr()))
			_, from, err := server.ReadFrom(message)
			must(server.WriteTo([]byte("answer"), must(from, err)))
			c.SetDeadline(time.Now().Add(testenv.Patience))
			if n := must(c.Read(message)); string(message[:n]) != "answer" {
				t.Errorf("the client reads %q", message[:n])
			}
		},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		before := liveHeap()
		for range relays {
			start(ctx, &running)
			buffers.Get() // otherwise relays that still point to a pooled buffer would share one
		}
		if each := (liveHeap() - before) / relays; each > allowed {
			t.Errorf("%s: an idle relay holds %d bytes", name, each)
		}
		cancel()
		running.Wait()
	}
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
