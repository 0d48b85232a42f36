//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"
)

// checkMemifBuffers refuses a memif client whose shared buffers are shorter than a packet. The
// client provides the buffers of both directions, so a server's sizes do not matter.
//
// Upstream cause: eth_memif_tx does not clear MEMIF_DESC_FLAG_NEXT in the first descriptor of a
// packet. If a long packet has left that flag there, a short packet is joined to the next one.
// Proposed fix: Clear the flags of each descriptor before it is filled.
//
// DPDK 24.11.8 no longer joins packets, but still needs this check: unless its server has small
// buffers too, the client receives damaged packets under load, and with zero-copy it crashes.
func (o *opening) checkMemifBuffers() error {
	if !o.reconnects() {
		return nil
	}
	d := o.device
	key, size := "room", d.room // with zero-copy, the mbufs are the shared buffers
	if valueOf(o.Args, "zero-copy") != "yes" {
		var err error
		key = "bsize"
		if size, err = strconv.Atoi(valueOf(o.Args, key)); err != nil {
			return nil // DPDK's default holds memif's longest packet
		}
	}
	tag := headroom - d.headroom() // of a VLAN
	if least := d.maxPacket() + tag; size < least {
		return fmt.Errorf("device %s corrupts packets that span several buffers: %s=%d must be %d or more, or both ends need a lower mtu=: %w",
			o.Name, key, size, least, unix.EINVAL)
	}
	return nil
}
