package packet

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
)

// A synWatch reports the SYNs that a device delivers. A host on the kernel's addresses compares them with the SYNs
// that the kernel lets in. The zero value reports nothing.
type synWatch struct {
	delivered atomic.Pointer[func(packet []byte)]
}

// WatchSYNs implements sharedaddr.Tap.
func (w *synWatch) WatchSYNs(delivered func(packet []byte)) { w.delivered.Store(&delivered) }

// reportSYNs is called with the frames that Rx is about to return.
func (w *synWatch) reportSYNs(fs []hal.Frame) {
	delivered := w.delivered.Load()
	if delivered == nil {
		return
	}
	for i := range fs {
		if frame := fs[i].Data; mayBeSYN(frame) {
			(*delivered)(frame[hal.EthernetHeaderLen:])
		}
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
	case etherType == typeIPv4 && frame[atProtocol] == protoTCP:
		tcpAt = atIPv4 + 4*int(frame[atIPv4]&0xf)
	case etherType == typeIPv6 && frame[atNextHeader] == protoTCP:
		tcpAt = atIPv6Payload
	default:
		return etherType == typeIPv6 && frame[atNextHeader] != protoICMPv6
	}
	return tcpAt+flagsAt < len(frame) && frame[tcpAt+flagsAt]&(syn|ack) == syn
}
