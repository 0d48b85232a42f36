package bridge

import (
	"encoding/binary"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
)

// received is an acknowledgement as it comes from a device.
type received struct {
	port   uint16
	flags  header.TCPFlags
	ack    uint32
	window uint16
	sacks  []header.SACKBlock
	size   int // of the payload
}

func (r received) frame() hal.Frame {
	options := make([]byte, 40)
	options = options[:header.EncodeSACKBlocks(r.sacks, options)]
	for len(options)%4 != 0 {
		options = append(options, header.TCPOptionNOP)
	}
	const at = hal.EthernetHeaderLen + header.IPv4MinimumSize
	b := make([]byte, at+header.TCPMinimumSize+len(options)+r.size)
	binary.BigEndian.PutUint16(b[12:], uint16(header.IPv4ProtocolNumber))
	ip := header.IPv4(b[hal.EthernetHeaderLen:])
	ip.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(b) - hal.EthernetHeaderLen), TTL: 64, Protocol: uint8(header.TCPProtocolNumber),
		SrcAddr: tcpip.AddrFrom4([4]byte{10, 0, 0, 2}), DstAddr: tcpip.AddrFrom4([4]byte{10, 0, 0, 1}),
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	header.TCP(b[at:]).Encode(&header.TCPFields{
		SrcPort: 80, DstPort: r.port, AckNum: r.ack, DataOffset: uint8(header.TCPMinimumSize + len(options)), Flags: r.flags, WindowSize: r.window,
	})
	copy(b[at+header.TCPMinimumSize:], options)
	f := hal.NewFrame(b, 0, len(b), 0)
	f.Meta.CsumValid = true
	return f
}

// An acknowledgement is left out if the next one reports all that it does.
func TestACKFilter(t *testing.T) {
	const far = 100 + filteredWindow
	sack := func(ends ...uint32) (blocks []header.SACKBlock) {
		for i := 0; i < len(ends); i += 2 {
			blocks = append(blocks, header.SACKBlock{Start: seqnum.Value(ends[i]), End: seqnum.Value(ends[i+1])})
		}
		return blocks
	}
	first := received{1, ack, 100, 7, sack(200, far), 0}
	for name, c := range map[string]struct {
		first, next received
		want        bool
	}{
		"a longer block":         {first, received{1, ack, 100, 7, sack(200, far+50), 0}, true},
		"a second block":         {first, received{1, ack, 100, 7, sack(far+70, far+80, 200, far), 0}, true},
		"acknowledged by now":    {received{1, ack, 100, 7, sack(200, 300), 0}, received{1, ack, 300, 7, sack(400, 2*far), 0}, true},
		"a block less":           {first, received{1, ack, 100, 7, sack(far+70, far+80), 0}, false},
		"no longer a loss":       {first, received{1, ack, far, 7, nil, 0}, false},
		"a short window":         {received{1, ack, 100, 7, sack(200, 300), 0}, received{1, ack, 100, 7, sack(200, 400), 0}, false},
		"in another order":       {first, received{1, ack, 99, 7, sack(200, far+50), 0}, false},
		"another window":         {first, received{1, ack, 100, 8, sack(200, far+50), 0}, false},
		"of another connection":  {first, received{2, ack, 100, 7, sack(200, far+50), 0}, false},
		"with payload":           {first, received{1, ack, 100, 7, sack(200, far+50), 1}, false},
		"payload before":         {received{1, ack, 100, 7, sack(200, far), 1}, received{1, ack, 100, 7, sack(200, far+50), 0}, false},
		"the end":                {first, received{1, ack | header.TCPFlagFin, 100, 7, sack(200, far+50), 0}, false},
		"a duplicate after":      {first, received{1, ack, 2 * far, 7, sack(50, 60), 0}, false},
		"a duplicate in a block": {received{1, ack, 100, 7, sack(300, 400, 200, far), 0}, received{1, ack, 100, 7, sack(200, far+50), 0}, false},
		"a duplicate reported":   {received{1, ack, 100, 7, sack(50, 60, 200, far), 0}, received{1, ack, 100, 7, sack(200, far+50), 0}, false},
	} {
		chain, next := []hal.Frame{c.first.frame()}, []hal.Frame{c.next.frame()}
		h, err := offload.Parse(chain[0].Data)
		if err != nil {
			t.Fatal(err)
		}
		var f ackFilter
		for i, want := range []bool{false, c.want} { // the first acknowledgement with a number is never left out
			if got := f.supersedes(next, chain, &h); got != want {
				t.Errorf("%s: acknowledgement %d is left out: %v, want %v", name, i, got, want)
			}
		}
		next[0].Data[0]++
		if f.supersedes(next, chain, &h) {
			t.Errorf("%s: a frame for another host replaces an acknowledgement", name)
		}
		next[0].Data[0]--
		next[0].Meta.CsumValid = false
		if f.supersedes(next, chain, &h) {
			t.Errorf("%s: a packet with a wrong checksum replaces an acknowledgement", name)
		}
	}
}
