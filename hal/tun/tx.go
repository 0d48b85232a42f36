package tun

import (
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// drain writes the packets that Tx has queued, and answers the host's questions for link addresses.
func (d *device) drain() {
	refs, bufs := make([]int, 0, d.batch), make([][]byte, 0, d.batch)
	for {
		select {
		case <-d.done:
			return
		case i := <-d.tx.Full:
			refs = append(refs[:0], i)
		}
		for len(refs) < d.batch && len(d.tx.Full) > 0 { // no other goroutine receives from Full
			refs = append(refs, <-d.tx.Full)
		}
		bytes := 0
		bufs = bufs[:0]
		for _, i := range refs {
			frame := d.tx.Frame(i)
			if netif.IsResolution(frame) {
				d.Answer(d.rx, frame)
				continue
			}
			bytes += len(frame)
			bufs = append(bufs, d.tx.Packet(i, hal.EthernetHeaderLen, offset))
		}
		if len(bufs) > 0 {
			d.tx.Count(len(bufs), bytes)
			if _, err := d.packets.Write(bufs, offset); err != nil {
				if isClosed(err) {
					d.tx.Fail(fmt.Errorf("write: %w", err))
					return
				}
				d.tx.CountDrop(txWriteFailed)
			}
		}
		for _, i := range refs {
			d.tx.Empty <- i
		}
		d.tx.CallNotify()
	}
}
