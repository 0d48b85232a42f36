package tun

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
)

// maxFailures is how many calls of Read in a row may fail before the device does.
const maxFailures = 64

// fill reads packets before Rx asks for them. It reads into buffers of its own, which have room for
// any packet: the peer may have a larger MTU, and wireguard-go panics if a packet doesn't fit. A batch
// of 128 therefore takes 8 MiB of the heap.
//
// fill goes on after Close, until Read fails. The Close of d.packets may wait for a Write of the other
// end, and that Write for a Read: wireguard-go's netstack does.
func (d *device) fill() {
	const room = maxMTU + 1 // so that a packet that was cut is too long
	bufs, packets, sizes := make([][]byte, d.batch), make([][]byte, d.batch), make([]int, d.batch)
	for i := range bufs {
		bufs[i] = make([]byte, offset+room)
	}
	for failures := 0; ; {
		n, err := d.packets.Read(bufs, sizes, offset)
		if n > 0 {
			failures = 0
			for i := range n {
				packets[i] = bufs[i][:offset+min(max(sizes[i], 0), room)]
			}
			_, _ = d.WritePackets(packets[:n], offset) // it fails only after Close
		}
		if err == nil {
			continue
		}
		if failures++; isClosed(err) || failures == maxFailures {
			d.Rx.Fail(fmt.Errorf("read: %w", err))
			return
		}
		d.Rx.CountDrop(rxReadFailed)
	}
}

// isClosed reports whether an error means that no later call will succeed.
func isClosed(err error) bool {
	for _, end := range []error{io.EOF, os.ErrClosed, net.ErrClosed, io.ErrClosedPipe, syscall.ENODEV} {
		if errors.Is(err, end) {
			return true
		}
	}
	return false
}
