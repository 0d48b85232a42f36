package stack

import (
	"context"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A turn receives packets before it executes tasks. So a call that changes all cores must not return
// while its task waits for a busy core, which would treat the next packet in the old way.

// occupy keeps a core busy until resume is called or the test ends.
func occupy(t *testing.T, core *engine) (resume func()) {
	core.loop.Lock()
	resume = sync.OnceFunc(core.loop.Unlock)
	t.Cleanup(resume)
	return resume
}

func TestChangeWaitsForBusyCore(t *testing.T) {
	datagram := func(t *testing.T, h *Host) api.Socket { return socketOf(t, h, api.UDP) }
	stream := func(t *testing.T, h *Host) api.Socket { return socketOf(t, h, api.TCP) }
	perCore := func(t *testing.T, h *Host) api.Socket { return socketOn(t, h.all[1], api.TCP) }
	listener := func(t *testing.T, h *Host) api.Socket { return listen(t, h, api.TCP, "[::]:80") }
	intercept := api.Request{Kind: api.KindOption, Opt: api.InterceptConfig{}}
	for name, test := range map[string]struct {
		open   func(*testing.T, *Host) api.Socket
		change api.Request
	}{
		"intercept UDP":             {datagram, intercept},
		"intercept TCP":             {stream, intercept},
		"intercept TCP on one core": {perCore, intercept},
		"listen":                    {stream, api.Request{Kind: api.KindListen, Backlog: 1}},
		"option of a listener":      {listener, api.Request{Kind: api.KindOption, Opt: api.TTL(7)}},
	} {
		t.Run(name, func(t *testing.T) {
			h, _ := pair(t, Config{Cores: 3, NoAddressCheck: true}, loopback.Config{Queues: 3})
			s := test.open(t, h)
			own := s.(*socket).Core()
			busy := []func(){occupy(t, h.all[(own+1)%3]), occupy(t, h.all[(own+2)%3])}
			test.change.Sock = s
			change := submit(h, test.change)
			for _, resume := range busy {
				ok(t, h, api.Request{Kind: api.KindName, Sock: s}) // the socket's core has executed all earlier tasks
				if len(change.done) > 0 {
					t.Fatal("the op is complete, although a core does not have the change yet")
				}
				resume()
			}
			succeeds(t, h, change)
		})
	}
}

func TestCloseCompletesWaitingChange(t *testing.T) {
	h, _ := pair(t, Config{Cores: 2, NoAddressCheck: true}, loopback.Config{Queues: 2})
	s := socketOn(t, h.all[0], api.UDP)
	resume := occupy(t, h.all[1])
	change := submit(h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.InterceptConfig{}})
	closeSocket(t, h, s)
	go resume()
	h.Close()
	if len(change.done) == 0 {
		t.Error("the op is still pending")
	}
}

func TestReadyWaitsForBusyCore(t *testing.T) {
	h, _ := pair(t, Config{Cores: 2, NoAddressCheck: true}, loopback.Config{Queues: 2})
	ready(t, h)
	busy := h.all[1]
	resume := occupy(t, busy)
	h.own.do(h.own.reconfigure) // passes the addresses to the busy core
	posted := busy.loop.Posted()
	result := make(chan error, 1)
	go func() { result <- h.Ready(t.Context()) }()
	testenv.WaitUntil(t, "Ready waits or has returned", func() bool { return busy.loop.Posted() > posted || len(result) > 0 })
	if len(result) > 0 {
		t.Fatalf("Ready has returned, although a core has %d changes to apply", posted)
	}
	resume()
	if err := <-result; err != nil {
		t.Error(err)
	}
}

func TestReadyEndsWithItsContextBesideBusyCore(t *testing.T) {
	h, _ := pair(t, Config{Cores: 2, NoAddressCheck: true}, loopback.Config{Queues: 2})
	ready(t, h)
	occupy(t, h.all[1])
	h.own.do(h.own.reconfigure)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	result := make(chan error, 1)
	go func() { result <- h.Ready(ctx) }()
	testenv.WaitUntil(t, "Ready has returned", func() bool { return len(result) > 0 })
}
