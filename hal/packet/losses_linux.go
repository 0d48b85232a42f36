package packet

import (
	"fmt"

	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// ringTooShort is the problem and the remedy if BIG TCP meets ring=on.
const ringTooShort = "the ring drops packets of BIG TCP that are longer than 127 KiB: leave out ring=on"

// bufferRemedy lifts the limit on the receive buffer.
var bufferRemedy = fmt.Sprintf("sysctl -w net.core.rmem_max=%d (on the node, for a container), or give the program CAP_NET_ADMIN too", receiveBuffer)

// lossWarning returns the warnings about packets that the device has dropped since it was opened.
// Their text does not change with further drops, so that a host logs them once.
func (d *device) lossWarning() string {
	return netif.JoinWarnings(d.bufferWarning(), d.stallWarning(), d.ringWarning(), d.sendWarning())
}

// bufferWarning returns a warning if the kernel has limited the receive buffer, and the buffer has overflowed.
// The limit alone is no reason to warn, because it applies to nearly every unprivileged program.
func (d *device) bufferWarning() string {
	if d.ring || d.bufferSize >= receiveBuffer || !d.bufferOverflowed() {
		return ""
	}
	return fmt.Sprintf("interface %s has lost packets (rx-queue-full), and net.core.rmem_max limits its receive buffer to %d KiB: "+
		"%s, and restart the program", d.ifname, d.bufferSize>>10, bufferRemedy)
}

// bufferOverflowed reports whether a packet has found the receive buffer of its socket full.
func (d *device) bufferOverflowed() bool {
	if d.hasSlots {
		return d.longDrops.Load() > 0 // the kernel counts only the packets that find the ring full
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.kernelDrops == 0 {
		d.countKernelDrops()
	}
	return d.kernelDrops > 0
}

// ringWarning returns a warning if packets were too long for the blocks of ring=on.
func (d *device) ringWarning() string {
	for _, q := range d.queues {
		if d.ring && q.rx.counters().Dropped(devqueue.RxTooLong) > 0 {
			return ringTooShort
		}
	}
	return ""
}

// sendWarning returns the first warning of a transmit queue, or "".
func (d *device) sendWarning() string {
	for _, q := range d.queues {
		if warning := q.tx.Warning(); warning != "" {
			return warning
		}
	}
	return ""
}
