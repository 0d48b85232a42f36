package packet

import (
	"encoding/binary"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A synWatch reports the SYNs that a device delivers. A host on the kernel's addresses compares them with the SYNs
// that the kernel lets in. The zero value reports nothing.
type synWatch struct {
	delivered atomic.Pointer[func(packet []byte)]
}

// WatchSYNs implements sharedaddr.Tap.
func (w *synWatch) WatchSYNs(delivered func(packet []byte)) { w.delivered.Store(&delivered) }

// HasBacklog implements sharedaddr.Tap.
func (d *device) HasBacklog() (found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, q := range d.queues {
		if !d.closed && !q.rx.takeDrained() {
			ready, err := rawcall.Poll(q.rxFD, unix.POLLIN)
			found = found || ready || err == unix.EINTR
		}
	}
	return found
}

func (q *rxBase) takeDrained() bool { return q.wasDrained.Swap(false) }

// reportSYNs is called with the frames that Rx is about to return. isLast is true if the queue has no further ones.
func (q *rxBase) reportSYNs(fs []hal.Frame, isLast bool) {
	delivered := q.delivered.Load()
	if delivered == nil {
		return
	}
	for i := range fs {
		if frame := fs[i].Data; mayBeSYN(frame) {
			(*delivered)(frame[hal.EthernetHeaderLen:])
		}
	}
	if isLast && !q.wasDrained.Load() {
		q.wasDrained.Store(true)
	}
}

// mayBeSYN reports whether a frame has a TCP header with SYN and without ACK, or may have one behind an extension header.
func mayBeSYN(frame []byte) bool {
	const shortest, flagsAt, syn, ack = atIPv4 + 20 + 20, 13, 0x02, 0x10
	if len(frame) < shortest {
		return false
	}
	var tcpAt int
	switch etherType := binary.BigEndian.Uint16(frame[atEtherType:]); {
	case etherType == iphdr.EtherIPv4 && frame[atProtocol] == iphdr.TCP:
		tcpAt = atIPv4 + 4*int(frame[atIPv4]&0xf)
	case etherType == iphdr.EtherIPv6 && frame[atNextHeader] == iphdr.TCP:
		tcpAt = atIPv6Payload
	default:
		return etherType == iphdr.EtherIPv6 && frame[atNextHeader] != iphdr.ICMPv6
	}
	return tcpAt+flagsAt < len(frame) && frame[tcpAt+flagsAt]&(syn|ack) == syn
}
