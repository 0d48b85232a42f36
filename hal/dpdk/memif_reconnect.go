//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// reconnectEvery is how often a port without a server tries to reconnect.
const reconnectEvery = 100 * time.Millisecond

// A reconnector restarts a client port of memif whenever it has no server: DPDK connects only
// once, when the port is started. So either process may start first.
type reconnector struct {
	stop chan struct{}
	once sync.Once
	done chan struct{}

	// A server that accepts may need a while to answer. So after each attempt without an answer
	// the pause doubles, up to some three seconds. skip and pause are numbers of rounds.
	skip, pause int

	isRefused atomic.Bool // the server accepts connections, but the link does not come up
}

func newReconnector(d *device) *reconnector {
	r := &reconnector{stop: make(chan struct{}), done: make(chan struct{})}
	go r.run(d)
	return r
}

const (
	maxPause     = 32
	refusedPause = 4 // after three attempts
)

func (r *reconnector) run(d *device) {
	defer close(r.done)
	tick := time.NewTicker(reconnectEvery)
	defer tick.Stop()
	for {
		select {
		case <-r.stop:
			return
		case <-tick.C:
		}
		if r.skip--; r.skip < 0 {
			isAccepted := d.reconnect()
			if isAccepted {
				r.pause = min(max(2*r.pause, 1), maxPause)
				r.skip = r.pause
			}
			r.isRefused.Store(isAccepted && r.pause >= refusedPause)
		}
		if d.link() == hal.LinkUp {
			r.skip, r.pause = 0, 0
			r.isRefused.Store(false)
		}
	}
}

// waitForServer gives a server that has accepted a moment to answer. Packets sent before that
// are lost.
func (d *device) waitForServer() {
	for end := time.Now().Add(reconnectEvery); !d.stopped && d.link() != hal.LinkUp && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// close ends the reconnector and waits for it. It may be called again. The caller must not hold
// eal's lock.
func (r *reconnector) close() {
	r.once.Do(func() { close(r.stop) })
	<-r.done
}

// reconnect restarts the port if its link is down, and reports whether a server has accepted.
// The queues make no bursts until a start succeeds.
func (d *device) reconnect() bool {
	eal.Lock()
	defer eal.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || C.rt_port_up(d.port) == 1 {
		return false
	}
	d.setStopped(true)
	stopped := toError(C.rt_port_restart(d.port)) != nil
	d.setStopped(stopped)
	return !stopped
}
