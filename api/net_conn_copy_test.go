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

// A relay waits for a stream with a small buffer, but must not truncate a datagram.
func TestReadFromWaitsWithSmallBuffer(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		c, _ := r.netTest().pair()
		stream, datagrams := &sizeProbe{local: new(net.TCPAddr)}, &sizeProbe{local: new(net.UDPAddr)}
		must1(io.Copy(c, stream))
		must1(io.Copy(c, datagrams))
		if stream.size > 4<<10 || datagrams.size < 65535 {
			t.Errorf("the buffers have %d bytes for TCP, and %d for UDP", stream.size, datagrams.size)
		}
	})
}
