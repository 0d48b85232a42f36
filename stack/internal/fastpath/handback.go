package fastpath

import (
	"io"

	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A Replayer lets gVisor repeat what the fast path has done.
type Replayer interface {
	// QueuePacket gives a packet to an endpoint. It is a method of gVisor's TCP.
	QueuePacket(stack.TransportEndpoint, stack.TransportEndpointID, *stack.PacketBuffer)

	// Replay sets gVisor's clock to a time and drops all packets that gVisor sends, until
	// EndReplay.
	Replay(at tcpip.MonotonicTime)
	EndReplay()
}

// HandBack gives gVisor the unacknowledged bytes of the flow, with those already sent marked as
// sent, and the received bytes that are stored. Call it before anything but a read is done to
// the endpoint. After that, the endpoint may be used in any way until the next call of Write, Enqueue or
// Receive. If the connection is not established any more, HandBack only drops the unacknowledged bytes.
func (f *Flow) HandBack(r Replayer) {
	if f.ep.EndpointState() != tcp.StateEstablished {
		f.queue.clear() // gVisor has ended the connection, and a write would take its error from the program
		return
	}
	f.handBackSent(r)
	f.handBackReceived(r)
}

// handBackSent writes the bytes of the send queue into the endpoint.
func (f *Flow) handBackSent(r Replayer) {
	q := &f.queue
	if q.size == 0 {
		return
	}
	all := queueReader{&q.queue, 0}
	snd, rcv := f.snd, f.rcv
	sender, receiver, wnd, wndAt, used := *snd, *rcv, *f.rcvWnd, *f.rcvWndAt, *f.rcvWndUsed
	f.sendBuffer.SndBufUsed -= q.size
	if q.sent > 0 {
		// The conditions for sending were checked when the bytes were sent, so gVisor must find no
		// limit.
		snd.SndNxt, snd.Outstanding = snd.SndUna, 0
		snd.SndWnd, snd.SndCwnd, snd.LastSendTime = max(snd.SndWnd, 1<<30), 1<<30, f.since
		delay := f.ep.SocketOptions().GetDelayOption()
		f.ep.SocketOptions().SetDelayOption(false)
		r.Replay(f.since)
		for _, p := range q.inFlight() {
			f.write(&all, p, snd.SndNxt)
			f.counts.out--
		}
		r.EndReplay()
		f.ep.SocketOptions().SetDelayOption(delay)
		*snd, *rcv, *f.rcvWnd, *f.rcvWndAt, *f.rcvWndUsed = sender, receiver, wnd, wndAt, used
	}
	if q.unsent > 0 {
		snd.SndCwnd = snd.Outstanding // gVisor sends nothing before all bytes are there
		for _, p := range q.waiting() {
			f.write(&all, p, snd.SndNxt)
		}
		snd.SndCwnd = sender.SndCwnd
		f.ep.SocketOptions().SetCorkOption(false) // it is off already; the call makes gVisor send what it may
	}
	q.clear()
}

// write gives gVisor the next bytes of the queue, which are packet p. If p has flags, gVisor's
// segment gets them and the sequence number.
func (f *Flow) write(all *queueReader, p packet, number seqnum.Value) {
	next := io.LimitedReader{R: all, N: int64(p.size)}
	if n, _ := f.ep.Write(payload{&next}, tcpip.WriteOptions{}); n > 0 && p.flags != 0 {
		f.setFlagsAndSeq(p.flags, number)
	}
}

type payload struct{ *io.LimitedReader }

func (p payload) Len() int { return int(p.N) }

// A queueReader reads the bytes of a queue without removing them.
type queueReader struct {
	queue *queue
	at    int
}

func (r *queueReader) Read(b []byte) (n int, err error) {
	if r.at == r.queue.size {
		return 0, io.EOF
	}
	for _, piece := range r.queue.pieces(r.at, min(len(b), r.queue.size-r.at)) {
		n += copy(b[n:], piece)
	}
	r.at += n
	return n, nil
}

// handBackReceived moves the stored bytes into gVisor's receive queue. Nothing else of the
// connection changes, because the bytes are before RcvNxt and already counted. So TCP must not
// process them again.
func (f *Flow) handBackReceived(r Replayer) {
	u := &f.unread
	if u.stored.size == 0 {
		return
	}
	f.endRead()
	f.ep.LockUser() // otherwise gVisor would schedule the endpoint, which has nothing to process
	defer f.ep.UnlockUser()
	used := *f.memory // the new segments use as much
	for _, n := range u.packets[u.first:] {
		*f.memory = 0 // gVisor refuses a segment if the buffer is full
		pkt := f.packet(u.bytesRead, n)
		r.QueuePacket(f.ep, f.ep.TransportEndpointInfo.ID, pkt)
		pkt.DecRef()
		u.bytesRead = 0
		f.counts.replayed++
	}
	*f.memory = used
	*f.rcvQueue, *f.rcvQueueEnd, *f.segmentQueue, *f.segmentQueueEnd = *f.segmentQueue, *f.segmentQueueEnd, nil, nil
	u.packets, u.first = u.packets[:0], 0
}

// endRead counts the bytes before the stored ones as read. They are in the buffers of a read that
// is full.
func (f *Flow) endRead() {
	u := &f.unread
	before := -u.bytesRead - u.stored.size
	for _, n := range u.packets[u.first:] {
		before += n
	}
	for before > 0 {
		n, reopens := f.readPacket(before)
		before -= n
		f.windowUpdateDue = f.windowUpdateDue || reopens
	}
}

// packet returns a received packet that had n bytes of payload. It lacks the first bytes of the
// payload, as many as read, because the program has read them.
func (f *Flow) packet(read, n int) *stack.PacketBuffer {
	h := &f.head
	v := buffer.NewView(h.size + n)
	v.Grow(read)
	v.Write(h.bytes[:h.size])
	f.MoveStored(v, n-read)
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithView(v)})
	pkt.LinkHeader().Consume(read + header.EthernetMinimumSize)
	pkt.NetworkHeader().Consume(h.l4 - header.EthernetMinimumSize)
	pkt.TransportHeader().Consume(h.size - h.l4)
	pkt.NetworkProtocolNumber, pkt.RXChecksumValidated = header.IPv4ProtocolNumber, true
	if h.l4 > header.EthernetMinimumSize+header.IPv4MinimumSize {
		pkt.NetworkProtocolNumber = header.IPv6ProtocolNumber
	}
	return pkt
}
