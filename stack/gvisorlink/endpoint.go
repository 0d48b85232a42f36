package gvisorlink

import (
	"errors"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/logqueue"
	"github.com/ringtail-net/ringtail/internal/base/sched"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An endpoint is a link endpoint that drives a bridge.Bridge. One goroutine receives packets.
// Packets are sent by the goroutines that write them.
type endpoint struct {
	*bridge.Bridge
	opt     Options
	sleeper hal.Sleeper

	detached chan struct{} // closed to make the goroutine exit
	ended    chan struct{} // closed when the goroutine has exited

	mu      sync.Mutex // must not be held while calling the stack
	started bool       // the goroutine was started
	stopped bool       // detached is closed
	closed  bool
	waiting bool // packets wait for the device to become writable
}

var (
	_ stack.LinkEndpoint = (*endpoint)(nil)
	_ stack.GSOEndpoint  = (*endpoint)(nil)
	_ Dropper            = (*endpoint)(nil)
)

// burst is how many frames are received before the backlog is flushed.
const burst = 64

// Attach implements stack.LinkEndpoint. The stack calls it with a lock held. With nil
// it only signals the goroutine to exit and does not wait for it, because the goroutine
// may need that lock to return from the stack.
func (e *endpoint) Attach(d stack.NetworkDispatcher) {
	e.Bridge.Attach(d)
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case d == nil:
		e.stop()
	case e.stopped:
		e.opt.Logger.Error("a link that was closed receives nothing in another stack", "device", e.Device().Info().Name)
	case !e.started:
		e.started = true
		go e.run()
	}
}

// stop signals the goroutine to exit. The caller holds e.mu.
func (e *endpoint) stop() {
	if !e.stopped {
		e.stopped = true
		close(e.detached)
		e.sleeper.Wake()
	}
}

// Wait implements stack.LinkEndpoint: it waits for the goroutine, which exits when the
// device fails or is closed. Once the stack has detached the link, Wait returns at once,
// because the stack then holds the lock that the goroutine may need to exit. The stack
// calls Close later, without the lock, and Close waits.
func (e *endpoint) Wait() {
	e.mu.Lock()
	started := e.started
	e.mu.Unlock()
	if !started {
		return
	}
	select {
	case <-e.ended:
	case <-e.detached:
	}
}

// Close implements stack.LinkEndpoint. When it returns, the goroutine has exited,
// all frames have been returned to the device if it is not closed, and the packets
// of the backlog are dropped.
func (e *endpoint) Close() {
	defer logqueue.Of(e.opt.Logger).Flush() // not Wait, because the handler may be waiting for a socket
	e.mu.Lock()
	e.stop()
	started, closed := e.started, e.closed
	e.closed = true
	e.mu.Unlock()
	if started {
		<-e.ended
	}
	if closed {
		return
	}
	err := e.sleeper.Close()
	e.Bridge.Discard()
	e.Bridge.Close()
	if e.opt.CloseDevice {
		err = errors.Join(err, e.Device().Close())
	}
	if err != nil {
		e.opt.Logger.Warn("closing a link", "device", e.Device().Info().Name, "err", err)
	}
}

// WritePackets implements stack.LinkWriter. It does not block: if the device is full,
// packets wait in the backlog.
func (e *endpoint) WritePackets(pkts stack.PacketBufferList) (int, tcpip.Error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return 0, &tcpip.ErrClosedForSend{}
	}
	n, err := e.Bridge.WritePackets(pkts)
	failed := e.flush()
	if _, delayed := e.Pending(); delayed || failed != nil {
		e.sleeper.Wake()
	}
	return n, err
}

// flush sends as much of the backlog as the device takes. The caller holds e.mu.
func (e *endpoint) flush() error {
	waiting, err := e.Bridge.Flush()
	if waiting != e.waiting {
		e.waiting = waiting
		e.sleeper.SetWritable(waiting)
	}
	return err
}

// run is the goroutine of the link.
func (e *endpoint) run() {
	err := e.receive()
	close(e.ended) // before OnError, which may remove the link
	if err != nil {
		e.opt.Logger.Error("device failed", "device", e.Device().Info().Name, "err", err)
		if e.opt.OnError != nil {
			e.opt.OnError(err)
		}
	}
}

// receive delivers received packets and flushes the backlog. It returns nil when the
// link is detached, and the error if the device fails.
func (e *endpoint) receive() error {
	e.sleeper.(sched.Sleeper).Poller().ForOthers = true
	for {
		more, err := e.Bridge.Receive(burst, false)
		e.mu.Lock()
		if err == nil {
			err = e.flush()
		}
		stopped := e.stopped
		e.mu.Unlock()
		switch {
		case stopped:
			return nil
		case err != nil:
			return err
		case more:
			continue
		}
		if err := e.sleeper.Wait(time.Time{}); err != nil {
			return err
		}
	}
}
