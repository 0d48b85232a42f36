package bigtcp

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

const (
	macs      = "020000000002 020000000001"
	addresses = "fd000000000000000000000000000001 fd000000000000000000000000000002"
	tcpHeader = "9c400050 ffff0000 00000001 5099ffff 00000000" // with CWR, ACK, PSH and FIN
	firstSeq  = 0xffff0000
)

var samples = []struct {
	name, headers string
	gso           hal.GSO
}{
	{"IPv4", macs + "0800 45000000 00014000 40060000 0a000001 0a000002", hal.GSOTCP4},
	{"IPv4 with options", macs + "0800 46000000 00014000 40060000 0a000001 0a000002 01010100", hal.GSOTCP4},
	{"IPv6", macs + "86dd 60000000 00000640" + addresses, hal.GSOTCP6},
	{"IPv6 jumbogram", macs + "86dd 60000000 00000040" + addresses + "0600c204 00030000", hal.GSOTCP6},
}

func headersOf(ip string) []byte {
	headers, _ := hex.DecodeString(strings.ReplaceAll(ip+tcpHeader, " ", ""))
	return headers
}

func metaOf(gso hal.GSO, l4, segment uint16) hal.Meta {
	return hal.Meta{GSO: gso, GSOSize: segment, NeedsCsum: true, CsumStart: l4, CsumOffset: 16}
}

// The segments of all parts are those that a NIC would have sent.
func TestPartsHoldAllSegments(t *testing.T) {
	const segmentSize = 1400
	for _, sample := range samples {
		for _, size := range []int{65536, 2*46*segmentSize + 1, MaxPacket - 100} {
			payload := make([]byte, size)
			rand.NewChaCha8([32]byte{}).Read(payload)
			headers := headersOf(sample.headers)
			var s Splitter
			if !s.Reset(append(headers, payload...), metaOf(sample.gso, uint16(len(headers)-tcpLen), segmentSize)) {
				t.Fatalf("%s: %d bytes are refused", sample.name, size)
			}
			at := 0
			for s.More() {
				for _, segment := range segmentsOf(t, s.Next()) {
					h, _ := offload.Parse(segment)
					end := min(at+segmentSize, size)
					flags := uint8(0x10)
					if at == 0 {
						flags |= tcpCWR
					}
					if end == size {
						flags |= tcpFIN | tcpPSH
					}
					seq := binary.BigEndian.Uint32(segment[h.L4+4:])
					if seq != firstSeq+uint32(at) || h.TCPFlags != flags || !bytes.Equal(segment[h.Payload:], payload[at:end]) {
						t.Fatalf("%s: the segment at %d of %d bytes is wrong: %+v", sample.name, at, size, h)
					}
					at = end
				}
			}
			if at != size {
				t.Errorf("%s: %d of %d bytes", sample.name, at, size)
			}
		}
	}
}

// segmentsOf segments a part, and verifies all checksums.
func segmentsOf(t *testing.T, part hal.Frame) (segments [][]byte) {
	t.Helper()
	var c offload.Cutter
	if err := c.Reset([][]byte{part.Data}, part.Meta, 0); err != nil || offload.Verify([]hal.Frame{part}) != offload.Valid {
		t.Fatalf("a part of %d bytes is invalid: %v", len(part.Data), err)
	}
	for c.More() {
		chain := []hal.Frame{hal.NewFrame(make([]byte, c.Len()), 0, c.Len(), 0)}
		if c.Next(chain); offload.Verify(chain) != offload.Valid {
			t.Fatal("a segment has a wrong checksum")
		}
		segments = append(segments, chain[0].Data)
	}
	return segments
}

func FuzzSplitter(f *testing.F) {
	for _, sample := range samples {
		headers := headersOf(sample.headers)
		for _, segment := range []uint16{0, 1, 1400, 65535} {
			f.Add(headers, uint8(sample.gso), uint16(len(headers)-tcpLen), segment)
		}
	}
	f.Fuzz(func(t *testing.T, headers []byte, gso uint8, l4, segment uint16) {
		packet := make([]byte, 150_000)
		copy(packet, headers)
		var s Splitter
		s.Reset(packet, metaOf(hal.GSO(gso), l4, segment))
		for s.More() {
			if part := s.Next(); len(part.Data) > maxPart || len(part.Data) <= int(part.Meta.HdrLen) {
				t.Fatalf("a part of %d bytes with %+v", len(part.Data), part.Meta)
			}
		}
	})
}
