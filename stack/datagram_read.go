package stack

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/waiter"
)

// datagramReads is the fast path of a host for received datagrams: they are copied from the device into the waiting read.
// That saves gVisor's packet buffer, queue and notification. gVisor gets a datagram if no read waits, or if it has an earlier
// one or an error for the socket. So the order is kept. A receive queue of our own would have to repeat gVisor's limits and
// errors. The path is on if Host.bypassesIP is, and used under the lock of the turn only.
type datagramReads struct {
	h       *Host
	sockets map[stack.TransportEndpoint]*socket // UDP sockets
	filled  []*socket                           // sockets whose first read was a batch with datagrams and with room
	owners  [4]portOwner                        // by port; they save gVisor's search in three maps
}

var _ bridge.DatagramReads = (*datagramReads)(nil)

// A portOwner is a socket that gets all datagrams for an address: it is not connected, and shares its port with no other.
type portOwner struct {
	at tcpip.FullAddress
	s  *socket
	ep stack.TransportEndpoint
}

// Owner implements bridge.DatagramReads.
func (d *datagramReads) Owner(to tcpip.FullAddress) stack.TransportEndpoint {
	if o := d.ownerOf(to); o.at == to {
		return o.ep
	}
	return nil
}

func (d *datagramReads) ownerOf(to tcpip.FullAddress) *portOwner {
	return &d.owners[int(to.Port)%len(d.owners)]
}

// add turns the fast path on for a UDP socket.
func (d *datagramReads) add(s *socket) {
	if ep, ok := s.ep.(stack.TransportEndpoint); ok {
		d.sockets[ep] = s
	}
}

func (d *datagramReads) remove(s *socket) {
	if ep, ok := s.ep.(stack.TransportEndpoint); ok {
		delete(d.sockets, ep)
	}
	d.disown(s)
}

// disown removes a socket from the owners, when it is closed or connected.
func (d *datagramReads) disown(s *socket) {
	for i, o := range d.owners {
		if o.s == s {
			d.owners[i] = portOwner{}
		}
	}
}

// Fill implements bridge.DatagramReads. A read of one datagram completes at once. A batch completes when it is full, or
// by complete.
func (d *datagramReads) Fill(ep stack.TransportEndpoint, from, to tcpip.FullAddress, payload []byte) bool {
	o := d.ownerOf(to)
	s := o.s
	if o.ep != ep || o.at != to {
		if s = d.sockets[ep]; s == nil {
			return false
		}
		if !s.reuseSet && !s.peer.IsValid() && !bridge.IsConnected(ep) { // a socket that is connected to port 0 has no peer
			*o = portOwner{to, s, ep}
		}
	}
	op := s.reads.Front()
	if op == nil || s.ep.Readiness(waiter.ReadableEvents) != 0 {
		return false // gVisor's queue comes first: datagrams, an error, the end after a shutdown
	}
	d.h.st.Stats().UDP.PacketsReceived.Increment()
	if c, ok := s.ep.Stats().(*tcpip.TransportEndpointStats); ok {
		c.PacketsReceived.Increment()
	}
	peer := d.h.net.AddrPort(from)
	if op.Batch == nil {
		fillOne(op, peer, payload)
	} else if d.fillNext(op, peer, to.Addr, payload); op.N < len(op.Batch) {
		if op.N == 1 {
			d.filled = append(d.filled, s)
		}
		return true
	}
	s.reads.Pop()
	op.Complete()
	return true
}

// fillOne puts a datagram into a read of one datagram.
func fillOne(op *api.Op, from netip.AddrPort, payload []byte) {
	w := opbuf.SinkOf(op, len(payload))
	n, _ := w.Write(payload)
	op.N, op.Truncated, op.From = n, n < len(payload), from
}

// fillNext adds a datagram to a batch.
func (d *datagramReads) fillNext(op *api.Op, from netip.AddrPort, to tcpip.Address, payload []byte) {
	m := &op.Batch[op.N]
	w := opbuf.NewSink(m.Buffers)
	m.N, _ = w.Write(payload)
	m.Truncated, m.Addr, m.Local = m.N < len(payload), from, d.h.net.OwnAddress(to)
	op.N++
}

// complete completes the batches that have received datagrams. It runs before any op: a cancel would end a read that is
// not complete, and its datagrams would be lost.
func (d *datagramReads) complete() {
	for i, s := range d.filled {
		if op := s.reads.Front(); op != nil && op.N > 0 {
			s.progress(&s.reads, s.read) // the read also takes datagrams that gVisor has received after them
		}
		d.filled[i] = nil
	}
	d.filled = d.filled[:0]
}
