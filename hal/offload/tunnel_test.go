package offload

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A tunnel puts frames into datagrams.
type tunnel struct {
	v6, hasChecksum bool
	carriesIP       bool // as GUE does; VXLAN carries the whole frame
}

// tunnelOf returns one of the eight kinds.
func tunnelOf(bits uint8) tunnel { return tunnel{bits&1 != 0, bits&2 != 0, bits&4 != 0} }

// wrap returns datagram number n of a GSO packet, and how much longer it is than the frame in it.
func (u tunnel) wrap(frame []byte, n int) (b []byte, added int) {
	p := packet{v6: u.v6, proto: iphdr.UDP, l4: udpHeader(), payload: slices.Concat([]byte{8, 0, 0, 0, 0, 0, 1, 0}, frame)}
	if u.carriesIP {
		p.payload = frame[hal.EthernetHeaderLen:]
	}
	b = p.bytes()
	if !u.hasChecksum {
		clear(b[p.csumAt():][:2])
	}
	if !u.v6 {
		binary.BigEndian.PutUint16(b[18:], binary.BigEndian.Uint16(b[18:])+uint16(n))
		refComplete(b[:p.l4At], 14, 24, nil)
	}
	return b, len(b) - len(frame)
}

// gsoPacket returns p as a GSO packet in the tunnel.
func (u tunnel) gsoPacket(p *packet, gsoSize int) ([]byte, hal.Meta) {
	frame, m := p.gsoPacket(gsoSize)
	b, added := u.wrap(frame, 0)
	m.CsumStart += uint16(added)
	m.HdrLen += uint16(added)
	return b, m
}

// FuzzTunnel: what Linux leaves to the device comes out as the datagrams that a wire would carry.
func FuzzTunnel(f *testing.F) {
	names := []string{"tcp4", "tcp4 options", "tcp6", "tcp6 hop", "udp4", "udp6"}
	for kind := range names {
		for bits := range uint8(8) {
			f.Add(uint8(kind), bits, uint16(301), bytes.Repeat([]byte("payload"), 150), []byte{200, 7, 0, 91})
		}
	}
	f.Fuzz(func(t *testing.T, kind, bits uint8, gsoSize uint16, payload, cuts []byte) {
		if gsoSize == 0 || len(payload) > 60000 || len(payload)/int(gsoSize) > 500 {
			return
		}
		p, u := kinds()[names[int(kind)%len(names)]], tunnelOf(bits)
		p.payload = payload
		b, m := u.gsoPacket(&p, int(gsoSize))

		var c Cutter
		if err := c.Reset(pieces(b, int(m.HdrLen), cuts), m, allOffloads); err != nil {
			t.Fatal(err)
		}
		got, want := drain(t, &c, cuts), p.refCut(int(gsoSize))
		if len(got) != len(want) {
			t.Fatalf("%d segments, want %d", len(got), len(want))
		}
		for i := range want {
			if datagram, _ := u.wrap(want[i], i); !bytes.Equal(join(got[i]), datagram) || got[i][0].Meta != (hal.Meta{}) {
				t.Fatalf("segment %d has %+v and\n%x, want\n%x", i, got[i][0].Meta, join(got[i]), datagram)
			}
		}

		// The same packet without GSO. Its outer checksum is that of the finished packet.
		whole, _ := u.wrap(p.bytes(), 0)
		field := int(m.CsumStart + m.CsumOffset)
		partial := slices.Concat(whole[:field], b[field:field+2], whole[field+2:])
		virtio := refVirtio{Flags: virtioNeedsCsum, CsumStart: m.CsumStart, CsumOffset: m.CsumOffset}.bytes()
		if m, err := ReadVirtio(virtio, partial); err != nil || m != (hal.Meta{CsumValid: true}) || !bytes.Equal(partial, whole) {
			t.Errorf("%+v, %v of\n%x, want\n%x", m, err, partial, whole)
		}
	})
}

// Finishing a packet's own checksum would cost a pass over its bytes.
func TestReadVirtioLeavesOwnChecksum(t *testing.T) {
	for name, p := range kinds() {
		if p.proto != iphdr.TCP && p.proto != iphdr.UDP {
			continue
		}
		b, m := p.gsoPacket(100)
		virtio := refVirtio{Flags: virtioNeedsCsum, CsumStart: m.CsumStart, CsumOffset: m.CsumOffset}.bytes()
		if got, err := ReadVirtio(virtio, b); err != nil || !got.NeedsCsum {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
