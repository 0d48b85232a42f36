//go:build dpdk && cgo && linux

package dpdk

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

func TestVLAN(t *testing.T) {
	needDPDK(t)
	dev := openSpec(t, "dpdk:net_ring%d?pair=vlan&vlan=258", number())
	trunk := openSpec(t, "dpdk:net_ring%d?pair=vlan", number())
	rx, tx, err := dev.Queue(0)
	trunkRx, trunkTx, trunkErr := trunk.Queue(0)
	if err := errors.Join(err, trunkErr); err != nil {
		t.Fatal(err)
	}
	tagged := func(p []byte, high, low byte) []byte { return slices.Insert(p, 12, 0x81, 0, high, low) }

	sendNow(t, trunkTx, numbered(1))
	sendNow(t, trunkTx, tagged(numbered(2), 0, 2))
	sendNow(t, trunkTx, tagged(numbered(3), 0xe1, 2)) // with a priority
	if p, _ := nextPacket(t, dev, rx); !bytes.Equal(p, numbered(3)) {
		t.Errorf("received %x, want %x", p, numbered(3))
	}
	if n := hal.StatsOf(dev).Drops["rx-other-vlan"]; n != 2 {
		t.Errorf("%d packets of other VLANs were counted, want 2", n)
	}

	sendNow(t, tx, numbered(4))
	if p, _ := nextPacket(t, trunk, trunkRx); !bytes.Equal(p, tagged(numbered(4), 1, 2)) {
		t.Errorf("sent %x, want it with the tag 81000102", p)
	}

	// A packet that a full port does not take stays as it was, because the caller offers it again.
	sendUntilFull(t, tx)
	fs := make([]hal.Frame, 1)
	if n, err := tx.Alloc(fs, len(numbered(5))); n != 1 {
		t.Fatal(n, err)
	}
	copy(fs[0].Data, numbered(5))
	if n, err := tx.Tx(fs); n != 0 || !bytes.Equal(fs[0].Data, numbered(5)) {
		t.Fatalf("Tx returned %d, %v, and left %x", n, err, fs[0].Data)
	}
	tx.Release(fs)
}
