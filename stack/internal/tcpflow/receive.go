package tcpflow

import (
	"cmp"
	"io"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Receive implements bridge.Flows.
func (fs *Set) Receive(br *bridge.Bridge, key *bridge.FlowKey, s *tcpconn.Segment) (taken bool) {
	f := fs.table.find(key)
	if f == nil || (f.rxBridge != br || f.epoch != fs.epoch) && !f.mayArriveOn(br) {
		return false
	}
	if fs.arriving = s.Len; !f.receive(s, (*waitingRead)(f)) {
		return false
	}
	fs.packetsIn++
	fs.turnBytes += s.Len
	return true
}

// mayArriveOn reports whether a packet of the flow may bypass the IP layer. Without the check of the bridge, a host on one
// network could forge segments of a peer on another.
func (f *Flow) mayArriveOn(br *bridge.Bridge) bool {
	f.followRoutes()
	if br.HasValidAddresses(&f.key) {
		f.rxBridge = br
	}
	return f.rxBridge == br
}

// receive steps the flow with a segment. It returns false if that is for gVisor.
func (f *Flow) receive(s *tcpconn.Segment, read io.Writer) bool {
	now, acked := f.fs.clock.Present(), f.conn.Acked()
	f.followLevel()
	taken := f.conn.Receive(s, read, now)
	f.countMemory()
	if now-f.confirmedAt >= int64(resolveInterval) && f.conn.Acked() > acked {
		f.confirmedAt = now
		f.path.Route.ConfirmReachable()
	}
	switch {
	case !taken:
		f.markChanged()
		f.remove() // before a SYN opens a connection with its addresses
	case f.conn.AckNeed() == tcpconn.AckLater && !f.conn.MaySend(): // it has nothing to send when TCP settles
		f.endStep()
		f.notify()
	case f.conn.AckNeed() == tcpconn.AckNow:
		f.markChanged()
		f.send(tcpconn.AckNow)
	default:
		f.markChanged()
	}
	return taken
}

// Divert implements iplayer.Diverter.
func (fs *Set) Divert(p iplayer.Diverted) (taken bool) {
	if fs.closed || !fs.takeover.on && fs.find(p.ID) == nil {
		return false
	}
	p.IncRef()
	fs.diverted = append(fs.diverted, p)
	fs.env.Diverted(true)
	return true
}

// HasDiverted reports whether Divert has kept segments.
func (fs *Set) HasDiverted() bool { return len(fs.diverted) > 0 }

// ReceiveDiverted processes the segments that Divert has kept.
func (fs *Set) ReceiveDiverted() {
	n := len(fs.diverted)
	fs.env.Diverted(false)
	for _, p := range fs.diverted[:n] { // answers to this host are appended meanwhile
		if f := fs.find(p.ID); f == nil || !f.receiveDiverted(p) {
			fs.handshake(p)
		}
		p.DecRef()
	}
	fs.diverted = slices.Delete(fs.diverted, 0, n)
}

func (f *Flow) receiveDiverted(p iplayer.Diverted) (taken bool) {
	s, payload := &f.fs.divertedSegment, p.Data().ToBuffer()
	defer payload.Release()
	s.ParseHeader(p.Header())
	s.Len, s.Payload = int(payload.Size()), s.Payload[:0]
	payload.Apply(func(v *buffer.View) { s.Payload = append(s.Payload, v.AsSlice()) })
	return f.receive(s, nil)
}

// Error implements iplayer.Diverter. The timer brings the error into a turn.
func (fs *Set) Error(id stack.TransportEndpointID, seq uint32, e stack.TransportError) {
	kind, mtu := e.Kind(), int(e.Info())
	fs.clock.ForStack().AfterFunc(0, func() {
		switch f := fs.find(id); {
		case f == nil || !f.conn.Quotes(seq):
		case kind == stack.PacketTooBigTransportError:
			f.conn.ShrinkMSS(mtu - header.TCPMinimumSize)
			f.markChanged()
		default:
			f.conn.Unreachable(cmp.Or(gv.Unreachable(kind), syscall.EHOSTUNREACH))
		}
	})
}
