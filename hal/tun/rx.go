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

// fill reads packets before Rx asks for them.
func (d *device) fill() {
	refs, bufs, sizes := make([]int, 0, d.batch), make([][]byte, d.batch), make([]int, d.batch)
	for failures := 0; ; {
		for len(refs) < d.batch {
			select {
			case <-d.Rx.Done:
				d.discard()
				return
			case i := <-d.Rx.Empty:
				refs = append(refs, i)
			}
		}
		for i, ref := range refs {
			bufs[i] = d.Rx.Bytes(ref)
		}
		n, err := d.packets.Read(bufs, sizes, offset)
		unused := refs[:0]
		for i, ref := range refs {
			if i >= n || !d.DeliverPacket(ref, offset, sizes[i]) {
				unused = append(unused, ref)
			}
		}
		refs = unused
		if n > 0 {
			failures = 0
			d.Rx.CallNotify()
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

// discard calls Read until it fails, because Close is closing d.packets. That Close may wait for a Write of the other
// end, and the Write for a Read: wireguard-go's netstack does.
func (d *device) discard() {
	bufs, sizes := make([][]byte, d.batch), make([]int, d.batch)
	for i := range bufs {
		bufs[i] = make([]byte, offset+d.mtu+1)
	}
	for err := error(nil); err == nil; {
		_, err = d.packets.Read(bufs, sizes, offset)
	}
}
