package stack

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A stream that was closed with an incomplete write ends with its last acknowledgement, also
// if a goroutine of gVisor processes that while a turn checks the send buffer.
func TestForeignUnfinishedStreamEnds(t *testing.T) {
	a, b := pair(t, Config{Foreign: true}, loopback.Config{})
	for i := range testenv.Size(3, 8, 8) {
		near, far := joinSmall(t, a, b, fmt.Sprintf("10.0.0.2:%d", 80+i))
		push := submit(a, api.Request{Kind: api.KindWrite, Sock: near, Bufs: [][]byte{make([]byte, 3<<20)}})
		ok(t, a, api.Request{Kind: api.KindClose, Sock: near, Whole: true})
		read := make(chan int, 1)
		go func() {
			n := -1 // the stream has not ended
			defer func() { read <- n }()
			n, _ = (&lingerConn{T: t, b: b, far: far}).readRest()
		}()
		for sending := true; sending; {
			a.own.do(func() {
				a.own.receive(false)
				for range 300 {
					sending = near.(*socket).conn.stream.AwaitAcks()
				}
			})
		}
		if sent, n := await(t, a, push).N, <-read; n != sent {
			t.Errorf("the far end read %d bytes of %d", n, sent)
		}
	}
}

// If received data was not read, a close resets the connection (RFC 2525, section 2.17). So
// a close with a Linger does not wait for writes then: the peer may be waiting until the host
// reads.
func TestUnreadDataEndsLinger(t *testing.T) { forEachTCP(t, testUnreadDataEndsLinger) }

func testUnreadDataEndsLinger(t *testing.T, cfg Config) {
	for name, before := range map[string]bool{"data before the close": true, "data after the close": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLingerConn(t, cfg, 0)
				answer := func() {
					ok(t, l.b, api.Request{Kind: api.KindWrite, Sock: l.far, Bufs: [][]byte{{1}}})
					synctest.Wait()
				}
				push := submit(l.a, api.Request{Kind: api.KindWrite, Sock: l.near, Bufs: [][]byte{make([]byte, 3<<20)}})
				if before {
					answer()
				}
				begin := time.Now()
				end := submit(l.a, api.Request{Kind: api.KindClose, Sock: l.near, Whole: true})
				if !before {
					answer()
				}
				if r := await(t, l.a, end); r.Err != nil || time.Since(begin) >= lingerTime {
					t.Errorf("the close took %v: %v", time.Since(begin), r.Err)
				}
				if r := await(t, l.a, push); !errors.Is(r.Err, net.ErrClosed) {
					t.Errorf("the write: %v", r.Err)
				}
				if _, err := l.readRest(); !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("the far end: %v", err)
				}
			})
		})
	}
}
