package packet

import (
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// ringTooShort is the problem and the remedy if BIG TCP meets a ring.
const ringTooShort = "the ring drops packets of BIG TCP that are longer than 127 KiB: leave out ring=on"

// lossWarning returns the warnings about packets that the device has dropped since it was opened.
// Their text does not change with further drops, so that a host logs them once.
func (d *device) lossWarning() string {
	return netif.JoinWarnings(d.ringWarning(), d.sendWarning())
}

// ringWarning returns a warning if packets were too long for a ring.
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
