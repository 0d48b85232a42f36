package afpacket

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// This file keeps a slow peer from stalling the others. Nothing in it runs until the queue's main socket
// is full.
//
// If a [Stall] finds that other packets could overtake those of the main socket, each destination
// gets a socket of its own until the main socket has room again. The sockets of fast peers are empty
// at once, and are reused. A slow peer keeps its socket, and loses the packets that do not fit, as if
// its shaper had a shorter queue.

// peerRetry is the pause before a full peerSocket is tried again. The queue's descriptor does not
// report when that socket has room.
const peerRetry = time.Millisecond

// isCongested reports whether a packet may have to wait, or to use another socket than the main one.
func (q *TxQueue) isCongested() bool { return q.stall.HasBegun() || len(q.peers.byPeer) > 0 }

// updateCongestion checks what has become of the packets in the kernel. After a stall has begun, the main
// socket is not used until it is writable, so that the time until then measures how fast it drains.
func (q *TxQueue) updateCongestion(fd int) {
	q.peers.releaseEmpty()
	switch {
	case !q.stall.HasBegun():
	case isWritable(fd):
		q.stall.End()
		q.isOvertaken, q.drainedAt = false, time.Now()
	case !q.isOvertaken:
		var err error
		if q.isOvertaken, err = q.stall.IsOvertaken(fd); err != nil {
			q.warn(StallWarning(q.name, err))
		}
	}
}

// route returns the first packets of fs that use the same socket, and that socket, or nil for the
// main socket. If the first packet has to wait, route returns neither, and arranges for a wake-up.
// If the first packet has to be dropped, route returns only its socket.
func (q *TxQueue) route(fd int, fs []hal.Frame) (burst []hal.Frame, to *peerSocket) {
	fs = fs[:min(len(fs), Batch)]
	first, _ := offload.Parse(fs[0].Data) // all packets that are not IP count as one peer
	if s := q.peers.byPeer[first.Dst]; s != nil && q.peers.isDraining(s) {
		if isWritable(fd) { // the other peers could send, and a caller that polls fd would spin
			return nil, s
		}
		q.notifyAfter(peerRetry)
		return nil, nil
	}
	to = q.peers.byPeer[first.Dst]
	if to == nil && q.isOvertaken {
		var err error
		if to, err = q.peers.assign(first.Dst, fd); err != nil {
			q.warn(StallWarning(q.name, err))
		}
	}
	if to == nil && q.stall.HasBegun() {
		q.notifyAfter(StallTime)
		return nil, nil
	}
	for i := range fs {
		h, _ := offload.Parse(fs[i].Data)
		if q.peers.byPeer[h.Dst] != to {
			return fs[:i], to
		}
		if to != nil && h.Proto == unix.IPPROTO_UDP {
			to.hasDatagrams = true
		}
	}
	return fs, to
}

// noteFull records that a socket has refused a packet, and reports whether to drop the packet.
// Otherwise the packet waits. s is nil for the main socket fd.
func (q *TxQueue) noteFull(fd int, s *peerSocket) (drop bool) {
	switch {
	case s == nil:
		// A fast NIC is kept busier by a full buffer, so its socket is left to drain only now and then.
		if time.Since(q.drainedAt) >= StallTime {
			q.stall.Begin()
		}
		q.notifyAfter(StallTime)
		return false
	case !s.isSlow:
		s.fullSince = time.Now()
		if !isWritable(fd) {
			q.notifyAfter(peerRetry)
			return false
		}
	}
	q.warnOfSlowPeer(s)
	return true
}

// warnOfSlowPeer comes before each drop of a packet for which s has no room.
func (q *TxQueue) warnOfSlowPeer(s *peerSocket) {
	if q.Dropped(TxSlowPeer) == 0 {
		q.warn(fmt.Sprintf("packets to %v wait in a queue of this machine behind interface %s, such as a shaper's: "+
			"so that other peers are not delayed, the host drops what exceeds net.core.wmem_default for each such peer (%s)",
			s.peer, q.name, TxSlowPeerName))
	}
}

// notifyAfter wakes the queue's user after d, so that it calls Tx even if the main socket stays full.
func (q *TxQueue) notifyAfter(d time.Duration) {
	if q.retry == nil {
		q.retry = time.AfterFunc(d, q.CallNotify)
		return
	}
	q.retry.Reset(d)
}

func (q *TxQueue) warn(warning string) { q.warning.Store(&warning) }

// Warning returns the queue's latest warning for [hal.Info.Warning], or "". Any goroutine may call it.
func (q *TxQueue) Warning() string {
	if warning := q.warning.Load(); warning != nil {
		return *warning
	}
	return ""
}

// IsIdle reports whether no frame is on loan, and all packets have left the machine.
func (q *TxQueue) IsIdle() bool {
	fd := q.Lock()
	defer q.Unlock()
	if fd < 0 {
		return false
	}
	q.peers.releaseEmpty()
	return q.OnLoan() == 0 && len(q.peers.byPeer) == 0 && chargedBytes(fd) == 0
}
