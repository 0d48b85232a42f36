package stack

import (
	"sync"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/steer"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// datagramPaths is what the datagram sockets of a core share. It is used under the lock of the turn only.
//
// It is also the fast path for received datagrams, which is on if mode.bypassesIP is: they are copied from the device into the
// waiting read, or else into the socket's datagramQueue. That saves gVisor's packet buffer, queue and notification.
type datagramPaths struct {
	steer   *steer.Member
	sockets map[stack.TransportEndpoint]*datagram // UDP sockets
	filled  []*datagram                           // sockets whose first read is a batch with datagrams and with room
	owners  [4]portOwner                          // by port; they save gVisor's search in three maps
	stats   tcpip.UDPStats                        // gVisor's counters; Stack.Stats would copy 1.4 KB for each datagram

	socketDrops *tcpip.StatCounter // gVisor's counter of the packets that ICMP sockets drop
	foreign     bool               // see lockQueues
	queuesMu    sync.Mutex
	queued      int // the bytes that all queues are charged; guarded by lockQueues
	maxQueued   int

	blocked   []*datagram   // sockets whose writes wait for room in their sendBuffer
	mustPoll  bool          // a blocked socket waits for packets in a device's queue
	pollTimer *timers.Timer // nil until the first poll

	// For sending.
	last lastSend

	// gVisor gets pointers to these during a write, so local variables would be allocated.
	source opbuf.Source
	to     tcpip.FullAddress
}

var _ bridge.DatagramReads = (*datagramPaths)(nil)

// A portOwner is a socket that gets all datagrams for an address: it is not connected, and shares its port with no other.
type portOwner struct {
	at tcpip.FullAddress
	d  *datagram
	ep stack.TransportEndpoint
}

// Owner implements bridge.DatagramReads.
func (p *datagramPaths) Owner(to tcpip.FullAddress) stack.TransportEndpoint {
	if o := p.ownerOf(to); o.at == to {
		return o.ep
	}
	return nil
}

func (p *datagramPaths) ownerOf(to tcpip.FullAddress) *portOwner {
	return &p.owners[int(to.Port)%len(p.owners)]
}

// add turns the fast path on for a UDP socket.
func (p *datagramPaths) add(d *datagram) { p.sockets[d.ep.(stack.TransportEndpoint)] = d }

func (p *datagramPaths) remove(d *datagram) {
	if ep, ok := d.ep.(stack.TransportEndpoint); ok {
		delete(p.sockets, ep)
	}
	p.disown(d)
}

// disown removes a socket from the owners, when it is closed or connected.
func (p *datagramPaths) disown(d *datagram) {
	for i, o := range p.owners {
		if o.d == d {
			p.owners[i] = portOwner{}
		}
	}
}

// Fill implements bridge.DatagramReads.
func (p *datagramPaths) Fill(ep stack.TransportEndpoint, from, to tcpip.FullAddress, payload []byte, size int) bool {
	o := p.ownerOf(to)
	d := o.d
	if o.ep != ep || o.at != to {
		if d = p.sockets[ep]; d == nil {
			return false
		}
		if !d.reuseSet && !d.peer.IsValid() && !iplayer.IsConnected(ep) { // a socket that is connected to port 0 has no peer
			*o = portOwner{to, d, ep}
		}
	}
	if d.readClosed || d.hasError() {
		return false // gVisor drops the datagram, or it is queued behind the error
	}
	a := arrival{from: from.Addr, to: to.Addr, nic: from.NIC, fromPort: from.Port}
	own := d.ep.Stats().(*tcpip.TransportEndpointStats)
	for more := true; more; more = len(payload) > 0 {
		n := min(size, len(payload))
		p.stats.PacketsReceived.Increment()
		own.PacketsReceived.Increment()
		p.deliver(d, &a, payload[:n])
		payload = payload[n:]
	}
	return true
}

// deliver copies a datagram into the first waiting read of a socket, or into its queue. A read of
// one datagram completes at once. A batch completes when it is full, or by complete.
func (p *datagramPaths) deliver(d *datagram, a *arrival, payload []byte) {
	op := d.s.reads.Front()
	if op == nil || d.queue != nil { // the read gets the queued datagrams when the socket is served
		d.enqueue(*a, payload)
		return
	}
	d.fill(op, a, payload)
	if op.Batch == nil || op.N == len(op.Batch) {
		d.s.reads.Pop().Complete()
	} else if op.N == 1 {
		p.filled = append(p.filled, d)
	}
}

// fill copies a datagram into a read, or into the next message of its batch.
func (d *datagram) fill(op *api.Op, a *arrival, payload []byte) {
	from := d.s.e.net.AddrPort(tcpip.FullAddress{NIC: a.nic, Addr: a.from, Port: a.fromPort})
	if op.Batch == nil {
		w := opbuf.SinkOf(op, len(payload))
		op.N, _ = w.Write(payload)
		op.Truncated, op.From = op.N < len(payload), from
		return
	}
	m := &op.Batch[op.N]
	w := opbuf.NewSink(m.Buffers)
	m.N, _ = w.Write(payload)
	m.Truncated, m.Addr, m.Local = m.N < len(payload), from, d.s.e.net.OwnAddress(a.to)
	op.N++
}

// complete completes the batches that have received datagrams. It runs before any op: a cancel would end a read that is
// not complete, and its datagrams would be lost.
func (p *datagramPaths) complete() {
	for i, d := range p.filled {
		if op := d.s.reads.Front(); op != nil && op.N > 0 {
			d.s.progress(&d.s.reads, d.read) // the read also takes datagrams that gVisor has received after them
		}
		p.filled[i] = nil
	}
	p.filled = p.filled[:0]
}

// IsForOtherCore implements bridge.DatagramReads.
func (p *datagramPaths) IsForOtherCore(id stack.TransportEndpointID) bool {
	return p.steer.IsForOtherCore(id)
}
