package intercept

import (
	"context"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// Dials to dead servers give way to a new request, and no more of them wait than the backlog holds.
func TestDeadDialsGiveWay(t *testing.T) {
	eachRig(t, func(r rig) {
		const backlog = 8
		in := r.intercept("tcp", api.InterceptConfig{Backlog: backlog})
		var dialing atomic.Int32
		go func() {
			for p, err := in.Next(); err == nil; p, err = in.Next() {
				if p.Destination().Port() == 443 {
					go p.Accept()
					continue
				}
				dialing.Add(1)
				context.AfterFunc(p.Context(), func() { dialing.Add(-1) })
			}
		}()
		for n := range 3 * backlog {
			go r.machine.Dial("tcp", r.far(n).String())
		}
		for range 5 {
			time.Sleep(1700 * time.Millisecond)
			ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
			must(r.machine.DialContext(ctx, "tcp", netip.AddrPortFrom(r.remote, 443).String()))
			cancel()
			if synctest.Wait(); dialing.Load() > backlog {
				r.Errorf("%d dials wait", dialing.Load())
			}
		}
		in.Close()
		if synctest.Wait(); dialing.Load() != 0 {
			r.Errorf("%d dials wait after Close", dialing.Load())
		}
	})
}

func TestContextOfRequest(t *testing.T) {
	eachRig(t, func(r rig) {
		for _, network := range []string{"tcp", "udp"} {
			in := r.intercept(network, api.InterceptConfig{})
			next := func() *api.PendingConn {
				go func() {
					if c, err := r.machine.Dial(network, r.far(0).String()); err == nil {
						c.Write([]byte("?"))
					}
				}()
				return must(in.Next())
			}
			accepted, expired, refused := next(), next(), next()
			c := must(accepted.Accept())
			refused.Refuse()
			expectError(r.T, "after Refuse", refused.Context().Err(), context.Canceled)
			time.Sleep(10 * time.Minute)
			c.Close()
			expectError(r.T, "after Accept", accepted.Context().Err(), nil)
			expectError(r.T, "after Timeout", context.Cause(expired.Context()), syscall.ETIMEDOUT)
			open := next()
			in.Close()
			expectError(r.T, "after Close", context.Cause(open.Context()), syscall.ECONNABORTED)
		}
	})
}

func TestHostsCloseEndsContext(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("tcp", api.InterceptConfig{})
		go r.machine.Dial("tcp", r.far(0).String())
		p := must(in.Next())
		must(0, r.proxyHost.Close())
		expectError(r.T, "after Close", p.Context().Err(), context.Canceled)
	})
}

// A request that has waited long for Next still gets the time for a dial.
func TestLateNextKeepsItsPlace(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("tcp", api.InterceptConfig{Backlog: 1})
		go r.machine.Dial("tcp", r.far(0).String())
		time.Sleep(5 * time.Second)
		p := must(in.Next())
		go r.machine.Dial("tcp", r.far(1).String())
		time.Sleep(1500 * time.Millisecond)
		expectError(r.T, "during the dial", context.Cause(p.Context()), nil)
		time.Sleep(10 * time.Second)
		expectError(r.T, "after a dead dial", context.Cause(p.Context()), syscall.ECONNABORTED)
	})
}
