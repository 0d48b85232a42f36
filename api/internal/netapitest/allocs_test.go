package netapitest

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A read that returns a netip.AddrPort does not allocate, neither in package net nor in the
// net API.
func TestReadAllocations(t *testing.T) {
	if testenv.Race {
		t.Skip("pools are not deterministic under the race detector")
	}
	wire, hosts := onWire(t, "10.0.0.1/24", "10.0.0.2/24")
	for name, ours := range map[string]bool{"package net": false, "wire": true} {
		t.Run(name, func(t *testing.T) {
			w := wire
			if !ours {
				w = kernelHere(t, "127.0.0.1")
			}
			const runs = 50
			to, from := open(t, w.near, "udp", at(w.nearAddr, 0)), open(t, w.far, "udp", at(w.farAddr, 0))
			must(to.SetReadBuffer(1 << 20))
			p := make([]byte, 10)
			count := func(read func()) float64 {
				came := hosts[0].Stats().UDP.In
				for range runs + 1 { // one more for AllocsPerRun
					must1(from.WriteTo(p, to.LocalAddr()))
				}
				for w.ours && hosts[0].Stats().UDP.In < came+runs+1 {
					time.Sleep(time.Millisecond) // receiving them allocates, so wait for it
				}
				return testing.AllocsPerRun(runs, read)
			}
			for _, c := range []struct {
				call string
				n    float64
				most float64
			}{
				{"ReadFromUDPAddrPort", count(func() { must2(to.ReadFromUDPAddrPort(p)) }), 0},
				{"Read", count(func() { must1(to.Read(p)) }), 0},
				{"ReadFrom", count(func() { must2(to.ReadFrom(p)) }), 2}, // a UDPAddr and its IP
			} {
				if c.n > c.most {
					t.Errorf("%s: %v allocations, want %v", c.call, c.n, c.most)
				}
			}
		})
	}
}

func must2[A, B any](a A, b B, err error) (A, B) {
	must(err)
	return a, b
}
