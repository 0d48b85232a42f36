//go:build dpdk && cgo && linux

package dpdk

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// A malformed packet is dropped as a whole and counted once, and the packets before it are sent.
func TestMalformedPackets(t *testing.T) {
	needDPDK(t)
	for _, test := range []struct {
		name, drop string
		spoil      func(packet []hal.Frame)
	}{
		{"chain without an end", "tx-chained", func(p []hal.Frame) { p[len(p)-1].More = true }},
		{"GSO without a partial checksum", "tx-offload", func(p []hal.Frame) {
			p[0].Meta = hal.Meta{GSO: hal.GSOTCP4, GSOSize: 100, HdrLen: 54}
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := openSpec(t, "dpdk:net_ring%d?room=200&mtu=1500", number()).(*device)
			d.txOffloads, d.gsoMax = hal.Csum|hal.TSO4, maxGSO // as with a NIC
			rx, tx, err := d.Queue(0)
			if err != nil {
				t.Fatal(err)
			}
			var burst []hal.Frame
			last := 0 // where the last packet begins
			for range 2 {
				p, _ := segment(make([]byte, 500), 0)
				chain := make([]hal.Frame, d.chain)
				n, err := tx.Alloc(chain, len(p))
				if n < 2 || err != nil {
					t.Fatal("Alloc:", n, err)
				}
				for _, f := range chain[:n] {
					p = p[copy(f.Data, p):]
				}
				last = len(burst)
				burst = append(burst, chain[:n]...)
			}
			test.spoil(burst[last:])
			if n, err := tx.Tx(burst); n != len(burst) || err != nil {
				t.Errorf("Tx took %d frames of %d: %v", n, len(burst), err)
			}
			if s := hal.StatsOf(d); s.TxPackets != 1 || s.Drops[test.drop] != 1 {
				t.Errorf("%d packets were sent, want 1; drops: %v", s.TxPackets, s.Drops)
			}
			fs := make([]hal.Frame, 64)
			n, err := rx.Rx(fs)
			if err != nil || hal.PacketLen(fs[:n]) != 554 {
				t.Errorf("%d bytes arrived, want one packet of 554: %v", hal.PacketLen(fs[:n]), err)
			}
			rx.Release(fs[:n])
		})
	}
}
