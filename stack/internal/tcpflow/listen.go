package tcpflow

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A listener is the state of an Endpoint that listens.
type listener struct {
	tcpconn.Listener[*Flow]
	at       stack.TransportEndpoint
	openings roster.List[opening]
}

// Listen makes the endpoint listen, or changes its backlog: see [tcpconn.Listener]. at is an endpoint of gVisor that listens at
// the same address. gVisor's tables then decide which listener a segment is for, but at gets no segment until [Set.Stop]. If at
// is nil, the endpoint only has the state of a listener.
func (ep *Endpoint) Listen(at stack.TransportEndpoint, backlog int, opener Opener) {
	if ep.state, ep.opener = tcp.StateListen, opener; at == nil {
		return
	}
	if fs := ep.fs; ep.listener == nil {
		ep.listener = &listener{at: at}
		ep.listener.Secret, ep.listener.CookieSecret = &fs.tuples.secret, &fs.tuples.cookieSecret
		fs.handshakes.listeners[at] = ep
	}
	ep.listener.Backlog = backlog
}

// receiveListening processes a segment for a listener, which has arrived on an interface.
func (ep *Endpoint) receiveListening(key *bridge.FlowKey, nic tcpip.NICID, s *tcpconn.Segment) {
	fs, l := ep.fs, ep.listener
	r, err := fs.routeOf(key, nic)
	if err != nil {
		fs.countReceived(s)
		if s.Flags&(tcpconn.SYN|tcpconn.ACK) == tcpconn.SYN {
			fs.handshakes.Failed++
		}
		return
	}
	o := opening{ep: ep, nic: nic, epoch: fs.epoch}
	o.setPath(key.ID(), r)
	verdict := l.Receive(&o.Opening, key.Words(), s, o.offer(), fs.clock.Present())
	if verdict == tcpconn.Opened && o.admit() {
		o.establish(s)
		return
	}
	switch fs.countReceived(s); {
	case verdict == tcpconn.Pending:
		kept := o // only now is it allocated
		l.openings.Add(&kept.inListener, &kept)
		kept.begin()
		return
	case verdict == tcpconn.Overflow:
		fs.handshakes.Overflows++
	case s.Flags&tcpconn.RST != 0:
		fs.shared.Dropped++
	}
	o.send()
	o.path.Route.Release()
}

// admit reports whether the listener and the host have room for the connection of a completed
// handshake. Otherwise the final ACK is dropped and counted, and the peer sends it again.
func (o *opening) admit() bool {
	fs := o.ep.fs
	if o.ep.listener.IsFull() {
		fs.handshakes.Overflows++
		return false
	}
	return fs.env.AdmitConn(o.peerAddr(), o.nic)
}

func (o *opening) peerAddr() netip.Addr { return gv.IP(o.key.ID().RemoteAddress) }

func (ep *Endpoint) enqueue(f *Flow) {
	ep.listener.Push(f)
	ep.fs.handshakes.unaccepted.Add(&f.inToAccept, f)
	ep.opener.Wake()
}

// Accept returns the listener's oldest connection, or nil. The flow has the options that the listener has now. Its peer may
// already have reset it. The flow stays counted (see Env.AdmitConn), and the caller takes that count over.
func (ep *Endpoint) Accept() *Flow {
	if ep.listener == nil {
		return nil
	}
	f := ep.listener.Accept()
	if f != nil {
		ep.fs.handshakes.unaccepted.Remove(&f.inToAccept)
		f.inherit(ep)
	}
	return f
}

// stopListening resets the handshakes and the connections that were not accepted.
func (ep *Endpoint) stopListening() {
	l := ep.listener
	if l == nil {
		return
	}
	for o := range l.openings.All() {
		o.abort(nil)
	}
	for f := ep.Accept(); f != nil; f = ep.Accept() {
		ep.fs.env.ForgetConn(gv.IP(f.key.ID().RemoteAddress))
		f.Reset(syscall.ECONNABORTED)
	}
	delete(ep.fs.handshakes.listeners, l.at)
	ep.listener = nil
}

// Unaccepted returns the flows that wait in the accept queues of listeners.
func (fs *Set) Unaccepted() *roster.List[Flow] { return &fs.handshakes.unaccepted }
