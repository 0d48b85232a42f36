package offload

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
)

// EtherVLAN is the EtherType of a frame with a VLAN tag (802.1Q), as in [Headers.EtherType].
const EtherVLAN = 0x8100

const tagLen = 4

// Untag removes the priority tag, one with VLAN 0, from a received packet, in place. It reports
// whether there was one. Such a frame belongs to no VLAN and is treated as untagged (IEEE 802.1Q,
// section 9.6). Other packets are not changed.
func Untag(chain []hal.Frame) bool {
	f := &chain[0]
	const header = hal.EthernetHeaderLen + tagLen
	if len(f.Data) < header || binary.BigEndian.Uint16(f.Data[12:]) != EtherVLAN || binary.BigEndian.Uint16(f.Data[14:])&0xfff != 0 {
		return false
	}
	m := &f.Meta
	if m.NeedsCsum && m.CsumStart < header {
		return false
	}
	copy(f.Data[tagLen:], f.Data[:12])
	f.Data = f.Data[tagLen:]
	if m.NeedsCsum {
		m.CsumStart -= tagLen
	}
	if m.HdrLen > 0 {
		m.HdrLen -= tagLen
	}
	return true
}
