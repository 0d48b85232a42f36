package tun

import (
	"bytes"

	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A room is the memory in which [Packets.Write] may coalesce TCP segments.
//
// wireguard-go's TUN on Linux writes a run of segments with one system call, but only if the run
// fits into the capacity of its first buffer. Buffers of 64 KiB for all packets would take
// megabytes. A room is only as large as one batch.
type room struct{ memory []byte }

// give moves the first packet of each run of segments to a buffer with capacity for just that run.
// Each packet begins at offset. The buffers are valid until the next call.
func (r *room) give(packets [][]byte) {
	used := 0
	for first, end := 0, 0; first < len(packets)-1; first = end {
		// wireguard-go wants offset more bytes than it uses, and relies on the capacity to keep
		// the result below 64 KiB.
		size := len(packets[first]) + offset
		for end = first + 1; end < len(packets); end++ {
			n := continuation(packets[end-1][offset:], packets[end][offset:])
			if n == 0 || size+n > maxMTU {
				break
			}
			size += n
		}
		if end == first+1 {
			continue
		}
		if used+size > len(r.memory) {
			r.memory = make([]byte, used+size) // the earlier runs keep the old memory
		}
		packets[first] = append(r.memory[used:used:used+size], packets[first]...)
		used += size
	}
}

// continuation returns the length of b's payload if b seems to be the TCP segment after a, and
// otherwise 0. Write decides what it coalesces, so a wrong guess only costs time.
func continuation(a, b []byte) int {
	const tcpLen, psh = 20, 0x08
	var at int
	switch {
	case iphdr.IsV4(a) && iphdr.V4(a).Proto() == iphdr.TCP:
		at = iphdr.V4(a).HeaderLen()
	case iphdr.IsV6(a) && iphdr.V6(a).NextHeader() == iphdr.TCP:
		at = iphdr.V6Len
	default:
		return 0
	}
	if len(b) > len(a) || len(b) < at+tcpLen {
		return 0
	}
	a, b = a[at:], b[at:]
	headerLen := int(a[12]>>4) * 4
	if headerLen < tcpLen || headerLen > len(b) || a[13]&psh != 0 {
		return 0
	}
	// Compare the ports, the ACK with the header's length, and the options.
	if !bytes.Equal(a[:4], b[:4]) || !bytes.Equal(a[8:13], b[8:13]) || !bytes.Equal(a[tcpLen:headerLen], b[tcpLen:headerLen]) {
		return 0
	}
	return len(b) - headerLen
}
