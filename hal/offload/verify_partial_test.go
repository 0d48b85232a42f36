package offload

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

func TestPartial(t *testing.T) {
	for name, p := range kinds() {
		for _, n := range []int{0, 1, 100, 1400} {
			p.payload = random(rng(1), n)
			if _, ok := Partial(p.bytes()); ok {
				t.Errorf("%s, %d bytes: a right checksum is taken for a partial one", name, n)
			}
			b, m := p.gsoPacket(0)
			want := hal.Meta{}
			if p.proto == iphdr.TCP || p.proto == iphdr.UDP {
				want = hal.Meta{NeedsCsum: true, CsumStart: m.CsumStart, CsumOffset: m.CsumOffset}
			}
			for form, b := range map[string][]byte{"whole": b, "padded": append(b[:len(b):len(b)], 0, 0, 0), "headers": b[:p.payloadAt]} {
				if m, ok := Partial(b); ok != want.NeedsCsum || m != want {
					t.Errorf("%s, %d bytes, %s: %+v, %v, want %+v", name, n, form, m, ok, want)
				}
			}
		}
	}
}

func TestNotPartial(t *testing.T) {
	for name, spoil := range map[string]func(b []byte) []byte{
		"one off":   func(b []byte) []byte { b[34+tcpCsum]++; return b },
		"fragment":  func(b []byte) []byte { b[20] = 0x20; return b },
		"not IP":    func(b []byte) []byte { b[13] = 6; return b },
		"cut":       func(b []byte) []byte { return b[:40] },
		"runt":      func(b []byte) []byte { return b[:13] },
		"malformed": func(b []byte) []byte { b[14] = 0x41; return b },
	} {
		p := kinds()["tcp4"]
		b, _ := p.gsoPacket(0)
		if m, ok := Partial(spoil(b)); ok || m != (hal.Meta{}) {
			t.Errorf("%s: %+v, %v", name, m, ok)
		}
	}
}

func FuzzPartial(f *testing.F) {
	for _, p := range kinds() {
		b, _ := p.gsoPacket(0)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, ok := Partial(b); ok && int(m.CsumStart)+int(m.CsumOffset)+2 > len(b) {
			t.Errorf("the checksum is at %d+%d of %d bytes", m.CsumStart, m.CsumOffset, len(b))
		}
	})
}
