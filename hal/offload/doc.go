// Package offload implements NIC offloads in software: Internet checksums, the virtio-net header,
// segmentation of GSO packets, and coalescing of received segments (GRO). It is for drivers,
// wrappers and other code that uses a device directly. It uses no clock, system calls or
// goroutines, and does not allocate on the data path.
//
// To send any packet on any device, copy it through a [Cutter], which applies the offloads that the
// device lacks:
//
//	err := c.Reset(packet, meta, dev.Info().TxOffloads)
//	for err == nil && c.More() {
//		n, _ := tx.Alloc(frames, c.Len())
//		if n == 0 {
//			break // full: continue with the same Cutter when the device is writable
//		}
//		c.Next(frames[:n])
//		if took, _ := tx.Tx(frames[:n]); took == 0 {
//			break // full: the caller still owns the frames, and retries later
//		}
//	}
//
// On the receive side, a [Merger] coalesces many small packets into a few large ones, and [Verify]
// checks a packet's checksums:
//
//	if offload.Verify(chain) == offload.Bad {
//		drops++
//	}
//
// If NeedsCsum is set in a packet's [hal.Meta], its checksum field holds only a partial checksum.
// The device, [Complete] or a Cutter must complete the checksum before the packet reaches a wire, a
// capture of wire packets, or a peer that verifies checksums.
//
// Headers are parsed only in the first frame of a chain, which must contain them
// ([hal.Contiguous]). Checksums cover all frames, including frames of odd length.
package offload

import (
	"errors"
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
)

// Errors of this package, for [errors.Is]. They are not allocated for each packet, so a flood of
// bad packets costs no memory.
var (
	// ErrShort is returned if a header is longer than the bytes given. The packet is a runt, or its
	// IPv6 extension headers are longer than the first frame of the chain.
	ErrShort = errors.New("offload: the headers run past the first bytes of the packet")

	// ErrMalformed is returned if a header contradicts itself or the packet.
	ErrMalformed = errors.New("offload: malformed header")

	// ErrMeta is returned if the metadata does not fit the packet.
	ErrMeta = errors.New("offload: the metadata does not fit the packet")
)

var (
	errCsumRange  = fmt.Errorf("%w: the checksum lies outside of the packet's first frame", ErrMeta)
	errUncut      = fmt.Errorf("%w: a GSO packet has no single checksum; segment it with a Cutter", ErrMeta)
	errGSOSize    = fmt.Errorf("%w: the GSO size is zero", ErrMeta)
	errGSOCsum    = fmt.Errorf("%w: a GSO packet needs NeedsCsum, at its transport checksum", ErrMeta)
	errGSOType    = fmt.Errorf("%w: the GSO type is not that of the headers", ErrMeta)
	errGSOHdrLen  = fmt.Errorf("%w: HdrLen is not the length of the headers", ErrMeta)
	errGSOLength  = fmt.Errorf("%w: a GSO packet's length is not that of its headers", ErrMalformed)
	errGSOHeaders = fmt.Errorf("%w: the headers of a GSO packet must fit in hal.Contiguous bytes", ErrShort)
	errGSOSyn     = fmt.Errorf("%w: a SYN of more than one segment", ErrMalformed)

	errVirtioShort = fmt.Errorf("%w: the virtio-net header has %d bytes", ErrShort, VirtioLen)
	errVirtioUFO   = fmt.Errorf("offload: UDP fragmentation (UFO): %w; switch it off with ethtool -K IFACE ufo off", hal.ErrNotSupported)
	errVirtioGSO   = fmt.Errorf("offload: unknown GSO type in a virtio-net header: %w", hal.ErrNotSupported)
)
