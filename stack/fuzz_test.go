package stack

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// FuzzFrames sends a host arbitrary frames, two at a time, with arbitrary metadata from the
// device.
func FuzzFrames(f *testing.F) {
	da, db, err := loopback.Pair(loopback.Config{})
	if err != nil {
		f.Fatal(err)
	}
	defer da.Close()
	h, err := New(Config{Interfaces: []Interface{{Device: db, Addrs: []netip.Prefix{
		netip.MustParsePrefix("10.0.0.2/24"), netip.MustParsePrefix("fd00::2/64")}}}})
	if err != nil {
		f.Fatal(err)
	}
	defer h.Close()
	rx, tx, _ := da.Queue(0)
	syn := synFrame(db.Info().MAC, netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"))
	f.Add(syn, syn[:20], false, uint16(34), uint16(16), uint8(0), uint16(0))
	f.Add(syn, syn, true, uint16(34), uint16(16), uint8(1), uint16(1))
	burst := make([]hal.Frame, 64)
	f.Fuzz(func(t *testing.T, first, second []byte, needs bool, start, offset uint16, gso uint8, size uint16) {
		for _, p := range [][]byte{first, second} {
			if len(p) < 14 || len(p) > 1514 {
				return
			}
		}
		for _, p := range [][]byte{first, second} {
			n, _ := rx.Rx(burst)
			rx.Release(burst[:n])
			var fs [1]hal.Frame
			if n, err := tx.Alloc(fs[:], len(p)); n != 1 || err != nil {
				if err != nil {
					t.Fatal(err)
				}
				h.Turn()
				continue
			}
			copy(fs[0].Data, p)
			copy(fs[0].Data, syn[:6]) // to the host's MAC
			fs[0].Meta = hal.Meta{NeedsCsum: needs, CsumStart: start, CsumOffset: offset, GSO: hal.GSO(gso % 4), GSOSize: size}
			if n, _ := tx.Tx(fs[:]); n == 0 {
				tx.Release(fs[:])
			}
		}
		tx.Flush()
		h.Turn()
	})
}
