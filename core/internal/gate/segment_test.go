package gate

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// echo returns a segment as its peer would parse it.
func echo(s segment) segment {
	got, _ := parsePacket(s.marshal()).segment()
	got.conn = sharedaddr.Conn{Local: got.conn.Peer, Peer: got.conn.Local}
	return got
}

// FuzzParse checks that no packet causes a panic, and that a parsed segment survives marshal.
func FuzzParse(f *testing.F) {
	for _, ends := range [][2]string{{"192.0.2.1:1000", "192.0.2.2:80"}, {"[2001:db8::1]:1000", "[2001:db8::2]:80"}} {
		c := sharedaddr.Conn{Local: netip.MustParseAddrPort(ends[0]), Peer: netip.MustParseAddrPort(ends[1])}
		s := segment{conn: c, seq: 1, ack: 2, flags: flagACK}
		if got := echo(s); got != s {
			f.Errorf("got %+v, want %+v", got, s)
		}
		f.Add(s.marshal())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, ok := parsePacket(data).segment()
		s.mss = 0
		if ok && echo(s) != s {
			t.Errorf("got %+v, want %+v", echo(s), s)
		}
	})
}

func TestMSS(t *testing.T) {
	for options, want := range map[string]uint16{
		"":                                 0,
		"\x02\x04\x05\xb4":                 1460,
		"\x01\x03\x03\x07\x02\x04\x05\x14": 1300,
		"\x00\x00\x00\x00\x02\x04\x05\xb4": 0, // behind the end of the list
		"\x08\x00\x01\x01\x01\x01\x02\x04": 0, // cut off
	} {
		header := slices.Concat(make([]byte, tcpLen), []byte(options), []byte("\x02\x04\x01\x01"))
		header[tcpDataOffset] = byte(tcpLen+len(options)) / 4 << 4
		if got := mssOf(header); got != want {
			t.Errorf("options %q: got %d, want %d", options, got, want)
		}
	}
}
