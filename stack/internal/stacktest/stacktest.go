// Package stacktest has the fake peers that the tests of stack and netconf share: a DHCP server, an
// IPv6 router and a neighbor, with the functions that build their packets. It does not import
// package stack, so that the internal tests of stack can use it.
//
// A fake peer is attached to a [Link]. It responds to the frames that the test passes on from the
// host. Tests change its fields between two steps, and no type is safe for concurrent use.
package stacktest

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// A Link is a test's end of the cable to a host in virtual time.
type Link struct {
	T       testing.TB
	HostMAC hal.MAC
	Send    func(frame []byte)               // sends a frame to the host
	Attach  func(receive func(frame []byte)) // adds a receiver of the host's frames
	Settle  func()                           // runs the host until it has no work at the present time
}

// The addresses that the fake peers have, or expect the host to have.
var (
	Host4     = netip.MustParseAddr("10.0.0.1")
	Host6     = netip.MustParseAddr("fd77::1")
	Movable4  = netip.MustParseAddr("10.0.0.2")
	Movable6  = netip.MustParseAddr("fd77::2")
	Leased    = netip.MustParseAddr("10.0.0.50") // the first address of a DHCPServer
	RouterIP  = netip.MustParseAddr("fe80::a")
	RouterMAC = hal.MAC{2, 0, 0, 0, 0, 0xa}
	AllNodes  = netip.MustParseAddr("ff02::1")
)

// External is a device that reports a link with hosts outside of the process, so that a host checks
// its addresses for duplicates.
type External struct{ hal.Device }

// Unwrap returns the wrapped device.
func (d External) Unwrap() hal.Device { return d.Device }

// Info implements [hal.Device].
func (d External) Info() hal.Info {
	info := d.Device.Info()
	info.InProcess = false
	return info
}

// Shrinking is a device whose MTU the test sets.
type Shrinking struct {
	hal.Device
	MTU int
}

// Unwrap returns the wrapped device.
func (d *Shrinking) Unwrap() hal.Device { return d.Device }

// Info implements [hal.Device].
func (d *Shrinking) Info() hal.Info {
	info := d.Device.Info()
	info.MTU = d.MTU
	return info
}

// Send transmits a packet in one frame.
func Send(t testing.TB, tx hal.TxQueue, packet []byte) {
	t.Helper()
	var fs [1]hal.Frame
	n, err := tx.Alloc(fs[:], len(packet))
	if n != 1 || err != nil {
		t.Fatalf("Alloc: %d, %v", n, err)
	}
	copy(fs[0].Data, packet)
	if n, err := tx.Tx(fs[:]); n != 1 || err != nil {
		t.Fatalf("Tx: %d, %v", n, err)
	}
	if err := tx.Flush(); err != nil {
		t.Fatal(err)
	}
}
