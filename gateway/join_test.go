package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// resetWhileWriting is a socket of Linux that is reset during a write. The write gets the error, and a read only an end.
type resetWhileWriting struct {
	net.Conn
	reset chan struct{}
	late  time.Duration // after which the write returns
}

func (c resetWhileWriting) Read([]byte) (int, error) {
	<-c.reset
	return 0, io.EOF
}

func (c resetWhileWriting) Write([]byte) (int, error) {
	close(c.reset)
	time.Sleep(c.late)
	return 0, syscall.ECONNRESET
}

// The client must not get that end. A write that stays blocked holds no end up. Time is virtual.
func TestEndAfterResetIsNotPassedOn(t *testing.T) {
	for late, want := range map[time.Duration]error{time.Millisecond: syscall.ECONNRESET, time.Minute: nil} {
		synctest.Test(t, func(t *testing.T) {
			here, _ := net.Pipe()
			target := resetWhileWriting{here, make(chan struct{}), late}
			c := start(t, Gateway{Dial: func(context.Context, *Flow) (net.Conn, error) { return target, nil }}).dial("tcp", public)
			io.WriteString(c, "x")
			if _, err := io.ReadAll(c); !errors.Is(err, want) {
				t.Errorf("with a write of %v the client reads %v, want %v", late, err, want)
			}
		})
	}
}

// narrowPath is a UDP socket of Linux behind a router that has once reported a smaller MTU.
type narrowPath struct {
	net.Conn
	reported bool
}

func (c *narrowPath) Read(b []byte) (int, error) {
	if !c.reported {
		c.reported = true
		return 0, syscall.EMSGSIZE
	}
	return c.Conn.Read(b)
}

// QUIC sends long datagrams to find the MTU.
func TestConversationOutlastsSmallerMTU(t *testing.T) {
	dial := dialTo(echo(t, "udp"))
	checkEcho(t, start(t, Gateway{Dial: func(ctx context.Context, f *Flow) (net.Conn, error) {
		return &narrowPath{Conn: must(dial(ctx, f))}, nil
	}}).dial("udp", public), "hello")
}

// Close of TLS would tell the peer that the stream is whole.
func TestResetReachesBeneathTLS(t *testing.T) {
	ln := listen(t)
	c, peer := must(net.Dial("tcp", ln.Addr().String())), guarded(t, must(ln.Accept()))
	Reset(tls.Client(c, nil))
	if _, err := io.ReadAll(peer); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer reads %v", err)
	}
}
