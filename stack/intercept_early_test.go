package stack

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/tcpflow"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A host that intercepts SYNs directly from their frames behaves like one that gives each a packet buffer.
func TestEarlyInterceptionChangesNothing(t *testing.T) {
	taken := 0
	for seed := range uint64(testenv.Size(12, 48, 2000)) {
		early, late := playInterceptor(t, seed, true), playInterceptor(t, seed, false)
		taken += early.taken
		for i := range min(len(early.log), len(late.log)) { // both end with the counters
			if early.log[i] != late.log[i] {
				t.Fatalf("seed %d: after %q\nwith the shortcut: %s\nwithout it: %s", seed, early.log[max(i-8, 0):i], early.log[i], late.log[i])
			}
		}
	}
	if taken == 0 {
		t.Error("no SYN has taken the shortcut")
	}
}

// An old SYN in TIME-WAIT is no request. The random clients seldom get that far.
func TestEarlyInterceptionLeavesTimeWaitAlone(t *testing.T) {
	c := newTestPeer(t, Config{}, "IPv4")
	c.intercept(api.InterceptConfig{})
	c.connectIntercepted()
	c.do(api.Request{Kind: api.KindClose, Sock: c.s})
	c.ack++ // for the host's FIN
	c.say(fin|ack, "")
	c.pass(time.Second)
	c.seq -= 1000
	c.say(syn, "")
	if timeWaits, requests := c.h.Stats().TimeWaits, c.h.own.peers.counts.Outside.Load(); timeWaits != 1 || requests != 0 {
		t.Errorf("%d connections are in TIME-WAIT, and there are %d requests", timeWaits, requests)
	}
}

// An interceptorPlay is a host that intercepts, with random clients and a random program.
type interceptorPlay struct {
	*testPeer
	random  *rand.Rand
	clients []*testPeer
	sockets []api.Socket // of requests and connections
	log     []string     // the host's frames, results and counters
	later   []func()     // what the program does about its results
	taken   int          // by InterceptEarly
}

// A playedEnv counts the calls of InterceptEarly that succeed, or disables that method.
type playedEnv struct {
	tcpflow.Env
	isEarly bool
	taken   *int
}

func (v playedEnv) InterceptEarly(key *bridge.FlowKey, nic tcpip.NICID, syn *tcpconn.Segment) bool {
	taken := v.isEarly && v.Env.InterceptEarly(key, nic, syn)
	if taken {
		*v.taken++
	}
	return taken
}

func playInterceptor(t *testing.T, seed uint64, isEarly bool) *interceptorPlay {
	cfg := []Config{{}, {Limits: Limits{ConnsPerPeer: 2}}, {Cores: 2}}[seed%3]
	p := &interceptorPlay{testPeer: newTestPeer(t, cfg, families[seed%2]), random: rand.New(rand.NewPCG(seed, 0))}
	for _, e := range p.h.all {
		env := private[tcpflow.Env](&e.flows, "env")
		*env = playedEnv{*env, isEarly, &p.taken}
	}
	p.stations = append(p.stations, func(frame []byte) { p.note("sent %x", frame) })
	own := p.hostAddr
	p.intercept(api.InterceptConfig{Backlog: 3, LocalPorts: []uint16{80}})
	far := p.hostAddr.Addr()
	for i, to := range []netip.AddrPort{own, netip.AddrPortFrom(far, 80), netip.AddrPortFrom(far, 81),
		netip.AddrPortFrom(far, 81), netip.AddrPortFrom(far, 82), netip.AddrPortFrom(far.Next(), 81), netip.AddrPortFrom(own.Addr(), 81)} {
		c := *p.testPeer
		c.hostAddr, c.peerAddr = to, netip.AddrPortFrom(c.peerAddr.Addr(), uint16(2000+i))
		c.timestamps = i%2 == 0
		p.clients = append(p.clients, &c)
		p.stations = append(p.stations, c.receive)
	}
	const steps = 300
	for n := range steps {
		switch {
		case n == steps/2 && seed%4 == 0:
			p.note("new connections use gVisor's TCP: %v", p.h.own.withStack(func(*stack.Stack) {}))
		case n == steps-20:
			p.start(api.Request{Kind: api.KindClose, Sock: p.listener}, nil)
		case p.random.IntN(2) == 0:
			p.playClient(p.clients[p.random.IntN(len(p.clients))])
		default:
			p.playProgram()
		}
		for p.settle(); len(p.later) > 0; p.settle() {
			p.later[0]()
			p.later = p.later[1:]
		}
	}
	stats := p.h.Stats()
	stats.Turns = 0
	for i := range stats.Cores { // the search for a socket may take another way
		stats.Cores[i].Turns, stats.Cores[i].Passed = 0, 0
	}
	p.note("%+v", stats)
	p.h.Close()
	return p
}

func (p *interceptorPlay) note(format string, args ...any) {
	p.log = append(p.log, fmt.Sprintf(format, args...))
}

// playClient sends one or two segments in a burst. A host with a limit gets only one, because the shortcut
// counts a request before the next SYN is checked, as if that had arrived in a later burst.
func (p *interceptorPlay) playClient(c *testPeer) {
	burst := 1
	if p.h.own.cfg.Limits.ConnsPerPeer == 0 {
		burst += p.random.IntN(4) / 3
	}
	for range burst {
		all := []byte{syn, syn, syn, syn, syn | psh, syn | fin, syn | rst, syn | ack, ack, ack, ack, ack, fin | ack, fin | ack, rst}
		flags, payload := all[p.random.IntN(len(all))], make([]byte, p.random.IntN(5)/4*10)
		if flags&syn != 0 { // repeat the last SYN, or send an older or a newer one
			c.seq += []uint32{1<<32 - 1, 1<<32 - 1, 1<<32 - 500, 500}[p.random.IntN(4)]
		}
		if flags&fin != 0 {
			c.ack += uint32(c.last().flags & fin)
		}
		p.note("port %d sends flags %#x and %d bytes", c.peerAddr.Port(), flags, len(payload))
		c.sendSegment(flags, payload)
	}
}

func (p *interceptorPlay) playProgram() {
	switch n := p.random.IntN(10); {
	case n < 4:
		p.start(api.Request{Kind: api.KindAccept, Sock: p.listener}, func(r api.Result) {
			p.sockets = append(p.sockets, r.NewSock)
			if n > 0 { // otherwise the request expires, or a close refuses it
				p.start(api.Request{Kind: api.KindConnect, Sock: r.NewSock, Addr: r.Peer}, nil)
			}
		})
	case n < 6 && len(p.sockets) > 0:
		i := p.random.IntN(len(p.sockets))
		p.start(api.Request{Kind: api.KindClose, Sock: p.sockets[i]}, nil)
		p.sockets = slices.Delete(p.sockets, i, i+1)
	case n == 9:
		p.pass([]time.Duration{time.Millisecond, time.Second, 31 * time.Second}[p.random.IntN(3)])
	}
}

// start submits an op, and notes its result. then, if set, is called after a success.
func (p *interceptorPlay) start(r api.Request, then func(api.Result)) {
	op := api.NewOp()
	op.Request = r
	op.Done = func(op *api.Op) {
		p.note("%v: %v, from %v to %v", op.Kind, op.Err, op.Peer, op.Local)
		if op.Err == nil && then != nil {
			p.later = append(p.later, func() { then(op.Result) })
		}
	}
	p.h.Submit(op)
}
