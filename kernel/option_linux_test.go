package kernel

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Each option has its default, can be set to another value, and then returns that.
func TestOptions(t *testing.T) {
	r := newRig(t)
	for _, c := range []struct {
		network api.Network
		before  api.Option // nil if the default depends on the machine
		set     api.Option
	}{
		{api.TCP, api.NoDelay(true), api.NoDelay(false)},
		{api.TCP, api.KeepAlive{Idle: 2 * time.Hour, Interval: 75 * time.Second, Count: 9},
			api.KeepAlive{On: true, Idle: 15 * time.Second, Interval: 3 * time.Second, Count: 4}},
		{api.TCP, api.Linger(-1), api.Linger(50 * time.Millisecond)},
		{api.TCP, api.UserTimeout(0), api.UserTimeout(5 * time.Second)},
		{api.TCP, nil, api.ReadBuffer(100_000)},
		{api.TCP, nil, api.WriteBuffer(100_000)},
		{api.TCP, api.UnsentLimit(0), api.UnsentLimit(20_000)},
		{api.TCP, api.ReuseAddr(false), api.ReuseAddr(true)},
		{api.TCP, api.ReusePort(false), api.ReusePort(true)},
		{api.TCP4, nil, api.TTL(9)},
		{api.TCP6, nil, api.TTL(9)},
		{api.TCP, nil, api.TTL(9)},
		{api.TCP, api.DSCP(0), api.DSCP(46)},
		{api.TCP6, api.DSCP(0), api.DSCP(46)},
		{api.UDP4, api.DSCP(0), api.DSCP(63)},
		{api.TCP, nil, api.MaxSegment(1000)},
		{api.TCP, nil, api.Congestion("reno")},
		{api.TCP, api.Accepted, nil},
		{api.UDP, api.Broadcast(false), api.Broadcast(true)},
		{api.UDP4, api.MulticastTTL(1), api.MulticastTTL(9)},
		{api.UDP6, api.MulticastTTL(1), api.MulticastTTL(9)},
		{api.UDP, api.DontFragment(false), api.DontFragment(true)},
		{api.UDP6, api.DontFragment(false), api.DontFragment(true)},
	} {
		t.Run(fmt.Sprint(c.network), func(t *testing.T) {
			if c.network == api.TCP6 || c.network == api.UDP6 {
				testenv.NeedLoopback(t, "::1")
			}
			qd := must1(r.lib.Socket(c.network))
			like := c.set
			if like == nil {
				like = c.before
			}
			if got, err := r.lib.Option(qd, like); err != nil || c.before != nil && got != c.before {
				t.Errorf("%v: %T is %v, want %v: %v", c.network, like, got, c.before, err)
			}
			if c.set == nil {
				return
			}
			if err := r.lib.SetOption(qd, c.set); err != nil {
				t.Errorf("%v: %T: %v", c.network, c.set, err)
			}
			if got, err := r.lib.Option(qd, c.set); got != c.set || err != nil {
				t.Errorf("%v: %T was set to %v, and is %v: %v", c.network, c.set, c.set, got, err)
			}
		})
	}
	qd := must1(r.lib.Socket(api.TCP))
	must(r.lib.SetOption(qd, api.KeepAlive{On: true, Idle: 1500 * time.Millisecond}))
	want := api.KeepAlive{On: true, Idle: 2 * time.Second, Interval: 75 * time.Second, Count: 9}
	if got := must1(r.lib.Option(qd, api.KeepAlive{})); got != want {
		t.Errorf("after one and a half seconds, and nothing else: %+v", got)
	}
	for _, o := range []api.Option{api.Acked, api.RACK(true), api.ECN(true), api.TCPInfo{}} {
		if err := r.lib.SetOption(qd, o); !errors.Is(err, syscall.ENOPROTOOPT) {
			t.Errorf("%T: %v", o, err)
		}
	}
}
