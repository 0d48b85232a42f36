package gateway

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/udprelay"
)

func TestMachineSocketsHoldBursts(t *testing.T) {
	sizeOf := func(c *net.UDPConn) (size int) {
		defer c.Close()
		control(c, func(fd int) { size = must(unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)) })
		return size
	}
	model := must(net.ListenPacket("udp", "127.0.0.1:0")).(*net.UDPConn)
	model.SetReadBuffer(udprelay.Buffer) // the result depends on net.core.rmem_max
	want := sizeOf(model)
	mapped := sizeOf(must(listenShared(true, nil)).UDPConn)
	dialed := sizeOf(must(new(Forwarder).dial(t.Context(), "udp", echo(t, "udp"))).(*net.UDPConn))
	if mapped != want || dialed != want {
		t.Errorf("a mapping has a buffer of %d bytes, and a conversation one of %d, want %d", mapped, dialed, want)
	}
}

func TestGuestSocketsHoldBursts(t *testing.T) {
	address := echo(t, "udp")
	_, port, _ := net.SplitHostPort(address)
	flows := make(chan *Flow, 1)
	for name, g := range map[string]Gateway{
		"AllowUDP": {Loopback: true, AllowUDP: func(f *Flow) error { flows <- f; return nil }},
		"Dial":     {Loopback: true, Dial: func(ctx context.Context, f *Flow) (net.Conn, error) { flows <- f; return dialTo(address)(ctx, f) }},
	} {
		t.Run(name, func(t *testing.T) {
			checkEcho(t, start(t, g).dial("udp", net.JoinHostPort(loopbackAddr.String(), port)), "hello")
			f := <-flows
			f.ToTarget.Load() // orders the relay's write of f.client before the read
			got := must(f.client.(*api.PacketConn).Option(api.ReadBuffer(0)))
			if got.(api.ReadBuffer) < udprelay.Buffer {
				t.Errorf("the buffer has %v bytes", got)
			}
		})
	}
}

// The queues hold bursts while their target is dialed, until they have taken too much memory together.
func TestConversationsQueueBursts(t *testing.T) {
	const size = 8<<10 - datagramOverhead
	const burst, crowded = udprelay.Buffer >> 13, crowdedQueue >> 13
	synctest.Test(t, func(t *testing.T) {
		n := open(t, ringtail.Config{}).Net()
		pc, giveUp := must(n.ListenPacket("udp", "127.0.0.1:53")), make(chan struct{})
		f := Forwarder{Dial: func(context.Context, string, string) (net.Conn, error) {
			<-giveUp
			return nil, net.ErrClosed
		}}
		background(t, func(ctx context.Context) error { return f.ServePackets(ctx, pc) })
		defer close(giveUp)
		expectQueue := func(want uint64) {
			c, before := must(n.Dial("udp", "127.0.0.1:53")), f.Dropped.Load()
			for range burst + 1 {
				c.Write(make([]byte, size))
				synctest.Wait()
			}
			if got := burst + 1 - (f.Dropped.Load() - before); got != want {
				t.Errorf("a conversation has queued %d datagrams, want %d", got, want)
			}
		}
		for range crowdedAt / udprelay.Buffer {
			expectQueue(burst)
		}
		expectQueue(crowded)
		for range 2 {
			giveUp <- struct{}{}
		}
		synctest.Wait()
		expectQueue(burst)
	})
}
