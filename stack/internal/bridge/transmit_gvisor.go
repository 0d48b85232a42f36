package bridge

import (
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// WritePackets implements stack.LinkWriter. It accepts every packet, in order, and never blocks.
// Flush sends what is left at the end of the turn.
func (br *Bridge) WritePackets(pkts stack.PacketBufferList) (int, tcpip.Error) {
	for _, pkt := range pkts.AsSlice() {
		br.writePacket(pkt)
	}
	return pkts.Len(), nil
}

// Unqueued is a queueing discipline that gives packets to the bridge at once. gVisor's own allocates
// a list for each packet.
type Unqueued struct{ *Bridge }

// WritePacket implements stack.QueueingDiscipline.
func (u Unqueued) WritePacket(pkt *stack.PacketBuffer) tcpip.Error {
	u.writePacket(pkt)
	return nil
}

// Close implements stack.QueueingDiscipline. The bridge is closed later.
func (Unqueued) Close() {}

// writePacket sends a packet of this core's gVisor stack.
func (br *Bridge) writePacket(pkt *stack.PacketBuffer) {
	br.write(pkt, pkt.NetworkPacketInfo.IsForwardedPacket)
}

// write moves a packet into device frames. If earlier packets wait for the device, the packet
// joins the backlog or a [share]. unpaced is true if a full device does not slow its sender down.
func (br *Bridge) write(pkt *stack.PacketBuffer, unpaced bool) {
	t := &br.tx
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		br.drops.add("tx-device-gone")
		return
	}
	if t.closed {
		br.drops.add("tx-closed")
		return
	}
	if t.waiting() || t.hasShared() {
		if c, isShared := t.classify(pkt, unpaced); isShared {
			br.enqueueShared(pkt, c)
			return
		}
	}
	t.ownBytes += int64(pkt.Size())
	switch {
	case t.waiting():
		br.enqueue(pkt)
	case !t.begin(br, pkt): // it was dropped
	case !br.sendHead():
		br.keepHead(parcel{pkt.IncRef()}, pkt.Size()) // it may be segmented in part, and continues from there
	}
}

// begin makes pkt the packet at the head. If the packet is malformed, begin counts it as a drop and
// returns false. Then no packet is at the head.
func (t *transmitter) begin(br *Bridge, pkt *stack.PacketBuffer) bool {
	t.pieces = pieces(t.pieces[:0], pkt)
	asParcel, err := t.reset(metaOf(pkt.GSOOptions, pkt.HeaderSize(), pkt.Data().Size()), pkt.Size())
	if err != nil {
		br.drops.add("tx-malformed")
		return false
	}
	if asParcel {
		t.parcel = newParcel(pkt)
	}
	return true
}

// parcel is a packet of gVisor as a hal.Parcel. It shares the payload with the segment that TCP
// keeps. gVisor copies the payload when one of the two is changed.
type parcel struct{ *stack.PacketBuffer }

func newParcel(pkt *stack.PacketBuffer) parcel {
	return parcel{stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: pkt.ToBuffer()})}
}

func (p parcel) Len() int                     { return p.Size() }
func (p parcel) Pieces(buf [][]byte) [][]byte { return pieces(buf, p.PacketBuffer) }
func (p parcel) Release()                     { p.DecRef() }

// enqueue appends one of the host's own packets to the backlog, or drops it if the backlog is full.
func (br *Bridge) enqueue(pkt *stack.PacketBuffer) {
	t := &br.tx
	if t.bytes+pkt.Size() > t.limit+t.limit/4 {
		br.drops.add(dropBacklogFull)
		return
	}
	t.appendBacklog(pkt.IncRef())
	br.spendCredit()
}

// appendBacklog takes the caller's reference to pkt.
func (t *transmitter) appendBacklog(pkt *stack.PacketBuffer) {
	t.bytes += pkt.Size()
	if t.first > 0 && len(t.backlog) == cap(t.backlog) {
		n := copy(t.backlog, t.backlog[t.first:])
		clear(t.backlog[n:])
		t.backlog, t.first = t.backlog[:n], 0
	}
	t.backlog = append(t.backlog, pkt)
}

// pieces appends the contiguous pieces of a packet to a slice. The first piece contains all
// headers, because gVisor builds them in one view.
func pieces(to [][]byte, pkt *stack.PacketBuffer) [][]byte {
	views, skip := pkt.AsViewList()
	for v := views.Front(); v != nil; v = v.Next() {
		b := v.AsSlice()
		if skip >= len(b) {
			skip -= len(b)
			continue
		}
		to = append(to, b[skip:])
		skip = 0
	}
	return to
}

// WriteFrame sends a frame that is complete, after the packets that already wait.
func (br *Bridge) WriteFrame(frame []byte) {
	pkt := newPacket(buffer.MakeWithData(frame))
	defer pkt.DecRef()
	br.writePacket(pkt)
}

// RelayFrame is WriteFrame for a frame of another core, which does not wait while the device is
// full. The frames of one conversation stay in order.
func (br *Bridge) RelayFrame(frame []byte) {
	pkt := newPacket(buffer.MakeWithData(frame))
	defer pkt.DecRef()
	br.write(pkt, true)
}
