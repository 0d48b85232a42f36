package afxdp

import (
	"encoding/binary"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// packet returns a packet with a partial transport checksum, and where the checksum is.
func packet(v6 bool, proto byte, payload int) (p []byte, m hal.Meta) {
	l4 := 20
	m.CsumOffset = 16
	if proto == iphdr.UDP {
		l4, m.CsumOffset = 8, 6
	}
	ip := 20
	if v6 {
		ip = 40
	}
	size := l4 + payload
	p = make([]byte, hal.EthernetHeaderLen+ip+size)
	h := p[hal.EthernetHeaderLen:]
	var s offload.Sum
	if v6 {
		p[12], p[13], h[0], h[6] = 0x86, 0xdd, 0x60, proto
		binary.BigEndian.PutUint16(h[4:], uint16(size))
		h[8], h[23], h[24], h[39] = 0xfd, 1, 0xfd, 2
		s.Add(h[8:40])
	} else {
		p[12], h[0], h[9] = 8, 0x45, proto
		binary.BigEndian.PutUint16(h[2:], uint16(ip+size))
		h[12], h[15], h[16], h[19] = 10, 1, 10, 2
		s.Add(h[12:20])
		var c offload.Sum
		c.Add(h[:20])
		binary.BigEndian.PutUint16(h[10:], ^c.Fold())
	}
	t := h[ip:]
	t[1], t[3] = 7, 7
	if proto == iphdr.UDP {
		binary.BigEndian.PutUint16(t[4:], uint16(size))
	} else {
		t[12] = 5 << 4
	}
	for i := range t[l4:] {
		t[l4+i] = byte(i * 7)
	}
	s.AddUint16(uint16(proto))
	s.AddUint16(uint16(size))
	m.NeedsCsum, m.CsumStart = true, uint16(hal.EthernetHeaderLen+ip)
	binary.BigEndian.PutUint16(t[m.CsumOffset:], s.Fold())
	return p, m
}

// TestChecksumOffloadByDriver: packets to an unknown driver get complete checksums. virtio_net
// sends partial ones unchanged, and no peer accepts them.
func TestChecksumOffloadByDriver(t *testing.T) {
	for driver, want := range map[string]bool{"veth": true, "virtio_net": false, "bridge": false, "": false} {
		if got := completesChecksums(driver); got != want {
			t.Errorf("driver %q: the kernel completes checksums: %v, want %v", driver, got, want)
		}
	}
}
