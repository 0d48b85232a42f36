package intercept

import (
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// counted returns how many connections Config.Peers has.
func (r *rig) counted() int { return r.peers.Total() }

func TestHandshakeWaitsForAccept(t *testing.T) {
	r := newRig(t, 1, 1)
	l := r.listen(api.TCP4, api.InterceptConfig{})
	client := r.dial(api.TCP4)
	r.pass(5 * time.Second) // the peer repeats its SYN
	if state := tcp.EndpointState(client.State()); state != tcp.StateSynSent || l.Waiting().Len() != 1 || r.wakes != 1 || r.counted() != 1 {
		t.Fatalf("the peer is in state %v, with %d requests, %d wake-ups and %d counted; want SYN-SENT and one of each", state, l.Waiting().Len(), r.wakes, r.counted())
	}
	o := r.take(l)
	from, _ := client.GetLocalAddress()
	if local, peer := o.Addresses(); local != farAway || peer.Addr != from.Addr || peer.Port != from.Port {
		t.Errorf("the request is from %v to %v, want from %v to %v", peer, local, from, farAway)
	}
	o.Accept()
	o.Accept() // does nothing
	r.run()
	if l.Collect(); o.ep == nil || o.session != nil || r.counted() != 1 || r.peers.Outside.Load() != 0 {
		t.Fatalf("the owner has endpoint %v, session %v and error %v; %d connections count, and %d requests", o.ep, o.session, o.err, r.counted(), r.peers.Outside.Load())
	}
	r.pass(time.Minute) // the timeout is over
	r.send(client, "ping")
	r.send(o.ep, "pong")
	if in, out := received(o.ep), received(client); in != "ping" || out != "pong" || o.err != nil {
		t.Errorf("the ends have received %q and %q, and the owner has error %v", in, out, o.err)
	}
}

func TestRefusalReachesPeerAndOwner(t *testing.T) {
	const timeout = 500 * time.Millisecond
	for cause, end := range map[syscall.Errno]func(*rig, *Listener, *owner){
		syscall.EACCES:       func(_ *rig, _ *Listener, o *owner) { o.Refuse(syscall.EACCES) },
		syscall.ETIMEDOUT:    func(r *rig, _ *Listener, _ *owner) { r.pass(timeout) },
		syscall.ECONNABORTED: func(_ *rig, l *Listener, _ *owner) { l.Close() },
	} {
		for n, datagrams := range map[api.Network][]string{api.TCP4: nil, api.UDP4: {"a"}} {
			r := newRig(t, 1, 1)
			l := r.listen(n, api.InterceptConfig{Timeout: timeout})
			client := r.dial(n, datagrams...)
			o := r.take(l)
			end(r, l, o)
			r.run()
			if err := gv.Errno(client.LastError()); err != syscall.ECONNREFUSED || o.err != cause || r.counted() != 0 {
				t.Errorf("%v, %v: the peer has %v and the owner %v, and %d requests still count", n, cause, err, o.err, r.counted())
			}
		}
	}
}

func TestResetInTheHandshakeEndsTheRequest(t *testing.T) {
	r := newRig(t, 1, 1)
	l := r.listen(api.TCP4, api.InterceptConfig{})
	r.dial(api.TCP4).Close() // so the peer answers the SYN-ACK with a reset
	o := r.take(l)
	o.Accept()
	r.run()
	if l.Collect(); o.err != syscall.ECONNRESET || r.wakes != 2 || r.counted() != 0 {
		t.Errorf("the owner has %v after %d wake-ups, and %d requests still count; want ECONNRESET, 2 and 0", o.err, r.wakes, r.counted())
	}
}

// A peer resets the handshake and dials again from the same port, before the table has noticed.
func TestNewSYNReplacesFailedHandshake(t *testing.T) {
	r := newRig(t, 1, 1)
	l := r.listen(api.TCP4, api.InterceptConfig{})
	first := r.dial(api.TCP4)
	from, _ := first.GetLocalAddress()
	first.Close()
	failed := r.take(l)
	failed.Accept()
	r.run()
	second := r.endpoint(r.peer, api.TCP4)
	must(t, gv.Errno(second.Bind(from)))
	second.Connect(farAway)
	r.run()
	l.Collect()
	o := r.take(l)
	o.Accept()
	r.run()
	if l.Collect(); failed.err != syscall.ECONNRESET || o.ep == nil {
		t.Errorf("the first request has %v, and the second the endpoint %v and %v", failed.err, o.ep, o.err)
	}
}

// Otherwise each dropped packet would use up some of its peer's limit for good.
func TestRequestBeyondBacklogDoesNotCount(t *testing.T) {
	r := newRig(t, 9, 2)
	r.listen(api.TCP4, api.InterceptConfig{Backlog: 1})
	r.listen(api.UDP4, api.InterceptConfig{Backlog: 1})
	for range 4 {
		r.dial(api.TCP4)
		r.dial(api.UDP4, "a")
	}
	if r.counted() != 1 || r.drops[DropFull] != 6 || r.drops[DropConnections] != 0 {
		t.Errorf("%d requests count as connections, with the drops %v; want 1, and 6 at the backlog", r.counted(), r.drops)
	}
}

func TestBacklogIsSharedBetweenCores(t *testing.T) {
	first, second, cfg := newRig(t, 1, 1), newRig(t, 1, 1), api.InterceptConfig{Backlog: 1}
	a, b := first.listen(api.TCP4, cfg), second.listen(api.TCP4, cfg)
	b.ShareBacklog(a)
	first.dial(api.TCP4)
	second.dial(api.TCP4)
	o := first.take(a)
	if b.Next() != nil || second.drops[DropFull] != 1 {
		t.Fatalf("a request beyond the backlog was not dropped: %v", second.drops)
	}
	o.Refuse(syscall.EACCES)
	second.pass(2 * time.Second) // the peer repeats its SYN
	second.take(b)
}

func TestOneListenerAtATimeForEachProtocol(t *testing.T) {
	r := newRig(t, 1, 1)
	l := r.listen(api.TCP4, api.InterceptConfig{})
	if r.dial(api.UDP4, "a"); r.drops[DropNotIntercepted] != 1 || l.Next() != nil {
		t.Errorf("a datagram without a listener was not dropped: %v", r.drops)
	}
	if _, err := r.Listen(r.endpoint(r.router, api.TCP4), api.TCP, api.InterceptConfig{}, nil); err != syscall.EADDRINUSE {
		t.Errorf("a second Listen returned %v, want EADDRINUSE", err)
	}
	r.listen(api.UDP4, api.InterceptConfig{})
	l.Close()
	r.listen(api.TCP4, api.InterceptConfig{})
}
