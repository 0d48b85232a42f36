package api_test

import (
	"bufio"
	"io"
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
