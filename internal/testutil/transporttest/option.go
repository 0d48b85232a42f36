package transporttest

import (
	"errors"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

func options(e *env) {
	_, client := e.pair()
	if got := client.option(api.NoDelay(false)); got != api.NoDelay(true) {
		e.Errorf("a new socket's NoDelay: %v", got)
	}
	client.must(api.Request{Kind: api.KindOption, Opt: api.NoDelay(false)})
	if got := client.option(api.NoDelay(true)); got != api.NoDelay(false) {
		e.Errorf("NoDelay, switched off: %v", got)
	}
	client.must(api.Request{Kind: api.KindOption, Opt: api.KeepAlive{On: true, Idle: 15 * time.Second}})
	client.must(api.Request{Kind: api.KindOption, Opt: api.KeepAlive{On: true, Interval: 20 * time.Second}})
	got, ok := client.option(api.KeepAlive{}).(api.KeepAlive)
	if !ok || !got.On || got.Idle != 15*time.Second || got.Interval != 20*time.Second || got.Count == 0 {
		e.Errorf("KeepAlive: %+v", got)
	}
}

// A transport either lacks ReusePort, or has a listener with the option serve, and keep others out.
func reusePort(e *env) {
	ln := e.socket(e.server, api.TCP)
	if err := ln.do(api.Request{Kind: api.KindOption, Opt: api.ReusePort(true)}).Err; err != nil {
		e.fails("ReusePort", err, syscall.ENOPROTOOPT)
		return
	}
	ln.must(api.Request{Kind: api.KindBind, Addr: netip.AddrPortFrom(e.addr, 0)})
	ln.must(api.Request{Kind: api.KindListen, Backlog: 1})
	if got := ln.option(api.ReusePort(false)); got != api.ReusePort(true) {
		e.Errorf("the listener's ReusePort: %v", got)
	}
	addr, _ := ln.name()
	other := e.socket(e.server, api.TCP)
	err := other.do(api.Request{Kind: api.KindBind, Addr: addr}).Err
	if err == nil {
		err = other.do(api.Request{Kind: api.KindListen, Backlog: 1}).Err
	}
	e.fails("a listener without ReusePort", err, syscall.EADDRINUSE)
	e.socket(e.client, api.TCP).must(api.Request{Kind: api.KindConnect, Addr: addr})
	ln.must(api.Request{Kind: api.KindAccept})
}

func otherOption(e *env) {
	u := e.socket(e.client, api.UDP)
	e.fails("NoDelay of a datagram socket", u.do(api.Request{Kind: api.KindOption, Opt: api.NoDelay(true)}).Err,
		syscall.ENOPROTOOPT)
}

// Connections inherit the options of their listener, also those that were set after the listen.
func inheritedOptions(e *env) {
	ln := e.socket(e.server, api.TCP)
	want := []api.Option{api.NoDelay(false), api.Linger(time.Second)}
	for _, o := range want {
		ln.must(api.Request{Kind: api.KindOption, Opt: o})
	}
	notEverywhere := []api.Option{
		api.ReadBuffer(64 << 10), api.WriteBuffer(64 << 10), api.UnsentLimit(32 << 10),
		api.UserTimeout(time.Minute), api.TTL(33), api.DSCP(46), api.Congestion("reno"),
	}
	for _, o := range notEverywhere {
		switch err := ln.do(api.Request{Kind: api.KindOption, Opt: o}).Err; {
		case err == nil:
			want = append(want, o)
		case !errors.Is(err, syscall.ENOPROTOOPT):
			e.Errorf("setting %T: %v", o, err)
		}
	}

	// A program that calls setsockopt sets one field of KeepAlive at a time.
	ln.must(api.Request{Kind: api.KindOption, Opt: api.KeepAlive{On: true, Idle: 30 * time.Second}})
	ln.must(api.Request{Kind: api.KindOption, Opt: api.KeepAlive{On: true, Interval: 20 * time.Second}})
	ln.must(api.Request{Kind: api.KindBind, Addr: netip.AddrPortFrom(e.addr, 0)})
	ln.must(api.Request{Kind: api.KindListen, Backlog: 8})
	ln.must(api.Request{Kind: api.KindOption, Opt: api.KeepAlive{On: true, Count: 3}})
	want = append(want, api.KeepAlive{On: true, Idle: 30 * time.Second, Interval: 20 * time.Second, Count: 3})

	addr, _ := ln.name()
	for range 16 { // so that the connections arrive at several cores
		accept := ln.start(api.Request{Kind: api.KindAccept})
		client := e.socket(e.client, api.TCP)
		client.must(api.Request{Kind: api.KindConnect, Addr: addr})
		accepted := accept.wait()
		if accepted.Err != nil {
			e.Fatalf("accept: %v", accepted.Err)
		}
		server := end{e, e.server, accepted.NewSock}
		for _, o := range want {
			if got := server.option(o); got != o {
				e.Errorf("an accepted connection has %T %+v, and its listener has %+v", o, got, o)
			}
		}
		if e.Failed() {
			return
		}
		server.must(api.Request{Kind: api.KindOption, Opt: api.Linger(0)}) // must not change the listener's
		server.close()
		client.close()
	}
}
