package gate

import (
	"net/netip"
	"testing"
)

// FuzzParse checks that no packet causes a panic, and that a parsed segment survives marshal.
func FuzzParse(f *testing.F) {
	for _, ends := range [][2]string{{"192.0.2.1:1000", "192.0.2.2:80"}, {"[2001:db8::1]:1000", "[2001:db8::2]:80"}} {
		s := segment{from: netip.MustParseAddrPort(ends[0]), to: netip.MustParseAddrPort(ends[1]), seq: 1, ack: 2, flags: flagACK}
		p, _ := parsePacket(s.marshal())
		if got, _ := p.segment(); got != s {
			f.Errorf("got %+v, want %+v", got, s)
		}
		f.Add(s.marshal())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		p, _ := parsePacket(data)
		p.quoted()
		s, ok := p.segment()
		if !ok {
			return
		}
		again, _ := parsePacket(s.marshal())
		if got, _ := again.segment(); got != s {
			t.Errorf("got %+v, want %+v", got, s)
		}
	})
}
