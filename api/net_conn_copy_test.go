package api_test

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A bufio.Writer holds short writes back, but its ReadFrom passes them on at once.
func TestCopyIntoBufferedWriter(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		in, sender := r.netTest().pair()
		out, receiver := r.netTest().pair()
		copied := make(chan int64, 1)
		go func() {
			n, _ := io.Copy(bufio.NewWriter(out), in)
			copied <- n
		}()
		must1(sender.Write([]byte("ping")))
		must(receiver.SetReadDeadline(time.Now().Add(testenv.Patience)))
		got := make([]byte, 4)
		if _, err := io.ReadFull(receiver, got); err != nil || string(got) != "ping" {
			t.Errorf("the receiver read %q, %v", got, err)
		}
		sender.Close()
		if n := <-copied; n != 4 {
			t.Errorf("io.Copy = %d, want 4", n)
		}
	})
}

// A twoWayReader yields other bytes by WriteTo than by Read.
type twoWayReader struct {
	io.Reader
	io.WriterTo
}

func TestReadFromUsesWriteTo(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		c, peer := r.netTest().pair()
		must1(c.(io.ReaderFrom).ReadFrom(twoWayReader{strings.NewReader("Read"), strings.NewReader("WriteTo")}))
		c.Close()
		if got := must1(io.ReadAll(peer)); string(got) != "WriteTo" {
			t.Errorf("the peer has received the bytes of %s", got)
		}
	})
}

// A sizeProbe is a connection at EOF that records the size of a read.
type sizeProbe struct {
	net.Conn
	local net.Addr
	size  int
}

func (p *sizeProbe) LocalAddr() net.Addr { return p.local }

func (p *sizeProbe) Read(b []byte) (int, error) {
	p.size = len(b)
	return 0, io.EOF
}

// A halfCloser is a sizeProbe with the method that tls.Conn has, and adapters for WebSocket lack.
type halfCloser struct{ *sizeProbe }

func (halfCloser) CloseWrite() error { return nil }

// A relay waits for a stream with a small buffer, but must not truncate a message.
func TestReadFromWaitsWithSmallBuffer(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		c, _ := r.netTest().pair()
		for _, local := range []net.Addr{new(net.TCPAddr), new(net.UDPAddr), &net.UnixAddr{Net: "unix"}, &net.UnixAddr{Net: "unixpacket"}} {
			plain, closer := &sizeProbe{local: local}, halfCloser{&sizeProbe{local: local}}
			must1(io.Copy(c, plain))
			must1(io.Copy(c, closer))
			isStream := local.Network() == "tcp" || local.Network() == "unix"
			if plain.size < 65535 || isStream && closer.size > 4<<10 || !isStream && closer.size < 65535 {
				t.Errorf("%s: the buffer has %d bytes, and %d with CloseWrite", local.Network(), plain.size, closer.size)
			}
		}
	})
}
