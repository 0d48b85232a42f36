package server_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// slowRounds stands for goroutines that compute on the only P, and so keep it for roundTime whenever
// the loop yields. It implements direct.Rounds.
type slowRounds struct{}

const roundTime = 30 * time.Millisecond

func (slowRounds) RunRound()   { time.Sleep(roundTime) }
func (slowRounds) ReceiveNow() {}

// dialJob starts a server with slowRounds, and returns a client whose request runs f in Conn.Go.
func (r *rig) dialJob(f func(c *server.Conn, w io.Writer) error) net.Conn {
	s := &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
		c.Go(func(_ context.Context, w io.Writer) error { return f(c, w) })
		return len(in), nil
	}}
	r.prepare(s)
	r.listen(s, 0)
	s.UseRounds(slowRounds{})
	r.serve(s)
	return r.dial("a")
}

// A write waits neither for the function's return nor for the loop's next yield. So a function that
// computes after its write does not delay the response.
func TestWriteOfGoIsSentAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRig(t, ringtail.Config{})
		written := make(chan time.Time, 1)
		c := r.dialJob(func(_ *server.Conn, w io.Writer) error {
			time.Sleep(roundTime / 3) // the loop has yielded
			_, err := io.WriteString(w, "a part")
			written <- time.Now()
			time.Sleep(time.Second)
			return err
		})
		r.expect(c, "a part")
		if delay := time.Since(<-written); delay > roundTime/3 {
			t.Errorf("the bytes have arrived %v after the write", delay)
		}
	})
}

func TestErrorOfGoEndsAfterItsWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRig(t, ringtail.Config{})
		c := r.dialJob(func(_ *server.Conn, w io.Writer) error {
			io.WriteString(w, "the reason")
			return errRefused
		})
		r.expectLast(c, "the reason")
		r.expectClose(errRefused)
	})
}

// The client's EOF does not end the function's context, so only its writes can tell the function.
func TestWritesOfGoFailOnceTheClientHasLeft(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRig(t, ringtail.Config{})
		result := make(chan error, 1)
		c := r.dialJob(func(_ *server.Conn, w io.Writer) (err error) {
			// The client reads the first write and resets the second, and TCP refuses the third.
			for range 4 {
				_, err = io.WriteString(w, ".")
				time.Sleep(5 * roundTime)
			}
			result <- err
			return err
		})
		r.expect(c, ".")
		c.Close()
		if <-result == nil {
			t.Error("the last write has succeeded")
		}
	})
}

func TestWriteOfGoFailsAfterAbort(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRig(t, ringtail.Config{})
		result := make(chan error, 1)
		r.dialJob(func(c *server.Conn, w io.Writer) error {
			c.Abort(errRefused)
			_, err := io.WriteString(w, ".")
			result <- err
			return err
		})
		if err := <-result; !errors.Is(err, errRefused) {
			t.Errorf("the write has returned %v", err)
		}
	})
}
