package script

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// defaultRcvbuf is not the host's default, because stored scripts expect its windows.
const defaultRcvbuf = 1 << 20

// A testHost is the host under test, with its clock and its wire. The runner advances the time.
type testHost struct {
	host *stack.Host
	lib  *api.LibOS
	wire wire

	startTime time.Time     // the time at which the script begins
	now       time.Duration // since startTime; negative while the host gets ready
	nextTimer time.Duration // when the next timer of the host is due
	hasTimer  bool          // the host has a timer
}

// transport hides all methods of the host except ops and time, so that the APIs do not drive it.
// The runner does.
type transport struct {
	api.Transport
	api.Timers
}

// epoch is the time at which a host under test starts.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// setupTime is how long the host has to get ready before the script begins.
const setupTime = 10 * time.Second

// start makes the host, and waits until its addresses can be used.
func (r *runner) start(tcp string) error {
	s := &r.s.settings
	near, err := r.wire.open(s)
	if err != nil {
		return err
	}
	r.startTime = epoch.Add(setupTime)
	r.now = -setupTime
	addrs := []netip.Prefix{s.local4}
	routes := []stack.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: s.remote4}}
	if !s.local4.Contains(s.remote4) {
		routes = []stack.Route{{To: netip.MustParsePrefix("0.0.0.0/0")}}
	}
	if r.s.hasIPv6() {
		addrs = append(addrs, s.local6)
		routes = append(routes, stack.Route{To: netip.MustParsePrefix("::/0"), Via: s.remote6})
	}
	r.host, err = stack.New(stack.Config{
		Name:       "host",
		Interfaces: []stack.Interface{{Name: "eth0", Device: near, Addrs: addrs, MTU: s.mtu}},
		Routes:     routes,
		TCP:        tcp,
		Congestion: s.congestion,
		RACK:       s.rack,
		Acked:      s.acked,
		ReadBuffer: cmp.Or(s.rcvbuf, defaultRcvbuf), WriteBuffer: s.sndbuf,
		Sim: &stack.Sim{Now: func() time.Time { return r.startTime.Add(r.now) }, Seed: s.seed},
	})
	if err != nil {
		return err
	}
	r.lib = api.New(transport{r.host, r.host}, api.Config{PopSize: 1 << 20})
	if err := r.advance(0, nil); err != nil {
		return err
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel() // Ready only checks
	if err := r.host.Ready(ended); err != nil {
		return fmt.Errorf("the host is not ready: %w", err)
	}
	r.started = true
	return nil
}

// hasIPv6 reports whether a script uses IPv6. If it does not, the host has no IPv6 address.
func (s *Script) hasIPv6() bool {
	if s.settings.family == familyIPv6 {
		return true
	}
	is6 := func(a netip.AddrPort) bool { return a.Addr().Is6() }
	for _, st := range s.steps {
		switch {
		case st.packet != nil && st.packet.proto == protoICMP6,
			st.conversation != nil && (is6(st.conversation.local) || is6(st.conversation.remote)):
			return true
		case st.call != nil:
			for _, a := range st.call.args {
				if is6(a.addr) || a.text == "AF_INET6" {
					return true
				}
			}
		}
	}
	return false
}

// driveHost runs the host until it has nothing left to do at this moment, and handles the frames
// that it sends.
func (r *runner) driveHost() error {
	for {
		at, ok := r.host.Drive()
		frames, err := r.wire.receive()
		if err != nil {
			return err
		}
		if len(frames) == 0 {
			r.nextTimer, r.hasTimer = at.Sub(r.startTime), ok
			r.pollCompletions()
			return nil
		}
		for _, f := range frames {
			if err := r.receive(f); err != nil {
				return err
			}
		}
	}
}

// advance lets time pass until the given time, or until stop returns true.
func (r *runner) advance(until time.Duration, stop func() bool) error {
	for {
		if err := r.driveHost(); err != nil {
			return err
		}
		if stop != nil && stop() {
			return nil
		}
		if !r.hasTimer || r.nextTimer > until {
			r.now = max(r.now, until)
			return nil
		}
		r.now = max(r.now, r.nextTimer)
	}
}

// stop ends the host. Packets that it sends then are ignored.
func (r *runner) stop() error {
	if r.host == nil {
		return nil
	}
	err := r.lib.Exit()
	return errors.Join(err, r.wire.far.Close())
}
