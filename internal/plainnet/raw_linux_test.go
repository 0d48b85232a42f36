package plainnet

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// As in package net, a read fails after its deadline even if data has arrived. The data stays.
func TestDeadlineAppliesToDataThatWasReadAhead(t *testing.T) {
	lib := api.New(must(stack.New(stack.Config{})), api.Config{})
	defer lib.Exit()
	host := &Host{Now: time.Now, Enter: func() func() { return func() {} }}

	ln := must(lib.Net().Listen("tcp", "127.0.0.1:0"))
	streamPeer := must(lib.Net().Dial("tcp", ln.Addr().String()))
	stream := must(ln.Accept()).(*api.Conn)
	packets := must(lib.Net().ListenPacket("udp", "127.0.0.1:0")).(*api.PacketConn)
	packetPeer := must(lib.Net().Dial("udp", packets.LocalAddr().String()))

	for _, test := range []struct {
		name   string
		socket *socket
		peer   net.Conn
	}{
		{"TCP", &socket{h: host, endpoint: stream, stream: stream}, streamPeer},
		{"UDP", &socket{h: host, endpoint: packets, packets: packets}, packetPeer},
	} {
		s := test.socket
		buf := make([]byte, 10)
		for _, setDeadline := range []func(time.Time) error{s.SetDeadline, s.SetReadDeadline} {
			must(test.peer.Write([]byte("x")))
			must(s.WaitReadable())
			setDeadline(time.Now())
			if n, err := s.Read(buf); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("%s: Read after the deadline returned %d, %v", test.name, n, err)
			}
			setDeadline(time.Time{})
			if n, err := s.Read(buf); n != 1 || err != nil {
				t.Fatalf("%s: Read without a deadline returned %d, %v", test.name, n, err)
			}
		}
	}
}
