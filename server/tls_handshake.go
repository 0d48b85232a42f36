package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"runtime"
	"time"
)

const (
	handshakeTimeout = 10 * time.Second
	maxHandshakes    = 4096 // on each core; each has a goroutine
)

var (
	errHandshakeTimeout  = fmt.Errorf("server: the TLS handshake took longer than %v: %w", handshakeTimeout, os.ErrDeadlineExceeded)
	errTooManyHandshakes = fmt.Errorf("server: the TLS handshake was the slowest of %d", maxHandshakes)
)

// startHandshake follows the client's first bytes, so a silent client costs no goroutine.
func (c *Conn) startHandshake() {
	l := c.loop
	if l.handshakes.Len() == maxHandshakes {
		l.handshakes.Front().Value.(*Conn).abort(errTooManyHandshakes)
	}
	s := &session{wire: wire{local: c.local, remote: c.remote}}
	s.conn = tls.Server(&s.wire, c.listener.tls)
	s.handshake = l.handshakes.PushBack(c)
	c.tls = s
	c.passInput()
	j := &job{conn: c}
	j.run = func(ctx context.Context, _ io.Writer) error { return s.shakeHands(ctx, j, l.service.handshakes) }
	c.job = j
	c.startJob()
}

// shakeHands runs in the job. It has a CPU slot, except while it waits for the client.
func (s *session) shakeHands(ctx context.Context, j *job, slots cpuSlots) error {
	release, err := slots.acquire(ctx)
	if err != nil {
		return err
	}
	s.wire.exchange = func() error {
		release()
		if err := j.await(j.conn.exchange); err != nil {
			return err
		}
		if len(s.wire.in) == 0 {
			return io.ErrUnexpectedEOF
		}
		release, err = slots.acquire(ctx)
		return err
	}
	defer func() {
		s.wire.exchange = nil
		release()
	}()
	return s.conn.HandshakeContext(ctx)
}

// exchange runs on the loop while the handshake waits. It takes the handshake's output, and reports
// whether the client has answered or closed.
func (c *Conn) exchange() bool {
	s := c.tls
	if out := s.wire.out; len(out) > 0 {
		s.wire.out = nil
		c.loop.handshakes.MoveToBack(s.handshake)
		c.append(&s.out, out)
	}
	c.passInput()
	return len(s.wire.in) > 0 || c.hasEOF
}

// passInput moves the received bytes to the wire.
func (c *Conn) passInput() {
	s, n := c.tls, c.in.len()
	s.wire.in = append(s.wire.in, c.in.bytes()...)
	c.release(&c.in)
	s.handshakeBytes += n
	c.reserveForeign(s.handshakeBytes, n)
}

// establish follows a successful handshake.
func (c *Conn) establish() {
	s := c.tls
	c.passInput() // the first request may have arrived
	if c.state != opening {
		return
	}
	c.unreserve(s.handshakeBytes)
	c.leaveHandshakes()
	s.isEstablished = true
	c.open()
	c.decrypt(s.wire.in)
}

func (c *Conn) leaveHandshakes() {
	if s := c.tls; s.handshake != nil {
		c.loop.handshakes.Remove(s.handshake)
		s.handshake = nil
	}
}

// cpuSlots is a semaphore for the handshakes that compute. Without it, a loop would wait for a CPU
// behind thousands of them.
type cpuSlots chan struct{}

// maxComputation is when a handshake loses its slot, because it probably waits in a callback.
const maxComputation = 20 * time.Millisecond

func newCPUSlots() cpuSlots { return make(cpuSlots, max(runtime.GOMAXPROCS(0)/2, 1)) }

// acquire waits for a slot. release may be called several times, and also after an error.
func (slots cpuSlots) acquire(ctx context.Context) (release func(), err error) {
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return func() {}, context.Cause(ctx)
	}
	lease := time.AfterFunc(maxComputation, func() { <-slots })
	return func() {
		if lease.Stop() {
			<-slots
		}
	}, nil
}
