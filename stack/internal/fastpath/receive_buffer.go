package fastpath

import (
	"io"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// unread is the data that a flow has received and the program has not read. gVisor's counters of
// the receive buffer include it, because the window, the memory limits and a close depend on them.
type unread struct {
	packets   []int // bytes of payload of each packet, oldest first
	first     int   // packets[:first] have been read
	bytesRead int   // bytes of the oldest packet that have been read
	stored    queue // bytes for which no read had room; those before them are in a read that is not complete yet
}

// countUnread adds a received packet with n bytes to the unread ones.
func (f *Flow) countUnread(n int) {
	f.unread.packets = append(f.unread.packets, n)
	f.ep.RcvBufUsed += n
	*f.memory += int32(f.overhead() + n)
}

// Store stores received bytes for later reads.
func (f *Flow) Store(b []byte) { f.unread.stored.write(b) }

// Stored returns how many bytes are stored.
func (f *Flow) Stored() int { return f.unread.stored.size }

// NeedsWindowUpdate reports whether a window update is due: [Flow.Acknowledge] sends it.
func (f *Flow) NeedsWindowUpdate() bool { return f.windowUpdateDue }

// MoveStored moves n of the stored bytes to w, which must accept all of them.
func (f *Flow) MoveStored(w io.Writer, n int) {
	if n > 0 {
		for _, b := range f.unread.stored.pieces(0, n) {
			w.Write(b)
		}
		f.unread.stored.drop(n)
	}
}

// RecordRead records that the program has read n more bytes. If there was hardly any room before, it
// returns true, and sends a window update to the peer. If there is no frame for that, it is still due:
// see [Flow.NeedsWindowUpdate].
func (f *Flow) RecordRead(n int, now tcpip.MonotonicTime) (reopened bool) {
	for n > 0 {
		done, reopens := f.readPacket(n)
		if done == 0 {
			break // a hand-back has counted the rest
		}
		if n -= done; reopens {
			f.windowUpdateDue = !f.sendAck(now)
			reopened = true
		}
	}
	return reopened
}

// readPacket records that up to n bytes of the oldest packet were read. It returns their number,
// and whether a window update is due for the room that this makes.
func (f *Flow) readPacket(n int) (done int, reopens bool) {
	u := &f.unread
	if u.first == len(u.packets) {
		return 0, false
	}
	size := u.packets[u.first]
	done = min(n, size-u.bytesRead)
	u.bytesRead += done
	f.ep.RcvBufUsed -= done
	if u.bytesRead < size {
		return done, false
	}
	// Like gVisor, free the memory of a packet only when all of it has been read.
	*f.memory -= int32(f.overhead() + size)
	u.first, u.bytesRead = u.first+1, 0
	if u.first > len(u.packets)/2 {
		u.packets, u.first = u.packets[:copy(u.packets, u.packets[u.first:])], 0
	}
	return done, f.ep.EndpointState() == tcp.StateEstablished && f.needsWindowUpdate(f.overhead()+size)
}

// A window is the receive window for the next segment.
type window struct {
	size  seqnum.Size
	used  int  // bytes in the buffer
	grows bool // its right edge moves
}

// overhead returns the memory that gVisor counts for a received segment in addition to its payload.
func (f *Flow) overhead() int {
	return tcp.SegOverheadSize - header.IPv4MaximumHeaderSize + f.head.size
}

// room returns how many bytes the receive buffer has room for, and the threshold for window updates:
// an update is sent when the room grows from less than enough to at least enough. See gVisor's
// selectWindow and windowCrossedACKThresholdLocked.
func (f *Flow) room() (bytes, enough int) {
	size := int(f.ep.SocketOptions().GetReceiveBufferSize())
	// Half of the buffer is for gVisor's overhead.
	bytes = max(min((size-int(*f.memory))/2, size/2-f.ep.RcvBufUsed), 0)
	return bytes, min(int(*f.amss), size/4)
}

// needsWindowUpdate reports whether a window update is due, after n bytes of memory have become free.
func (f *Flow) needsWindowUpdate(n int) bool {
	room, enough := f.room()
	return room >= enough && room-n < enough
}

// advertised returns how many bytes the peer may still send, by the window that was last sent to it.
func (f *Flow) advertised() int {
	edge := f.rcvWndAt.Add(*f.rcvWnd)
	if edge.LessThan(f.rcv.RcvNxt) {
		return 0
	}
	return int(f.rcv.RcvNxt.Size(edge))
}

// window returns the window for the next segment that is sent, like gVisor's getSendParams.
func (f *Flow) window() window {
	room, enough := f.room()
	next, now, used := seqnum.Size(room), seqnum.Size(f.advertised()), f.ep.RcvBufUsed
	// The window grows only if the program reads, or if more bytes have arrived since the last
	// acknowledgement than gVisor's overhead for a segment. Otherwise short segments would fill the
	// buffer before the window is closed.
	mayGrow := used <= *f.rcvWndUsed || int(f.snd.MaxSentAck.Size(f.rcv.RcvNxt)) >= tcp.SegOverheadSize
	// A closed window stays closed until there is enough room. Otherwise the peer would send small
	// segments.
	mayOpen := *f.rcvWnd > 0 || room >= enough
	if now < next && mayGrow && mayOpen {
		return window{next, used, true}
	}
	return window{now, used, false}
}

// advertise records the window that the next segment advertises, and returns its value for the TCP
// header.
func (f *Flow) advertise(w window) uint16 {
	if w.grows {
		f.rcv.RcvAcc = f.rcv.RcvNxt.Add(w.size)
	}
	scaled := min(w.size>>f.rcv.RcvWndScale, 1<<16-1)
	if w.size>>f.rcv.RcvWndScale > scaled {
		w.size = scaled << f.rcv.RcvWndScale
	}
	*f.rcvWnd, *f.rcvWndAt, *f.rcvWndUsed = w.size, f.rcv.RcvNxt, w.used
	f.snd.MaxSentAck = f.rcv.RcvNxt
	return uint16(scaled)
}
