package tun

import "github.com/ringtail-net/ringtail/hal"

// write writes the packets that Tx has queued, and answers the host's questions for link addresses.
func (d *device) write(refs []int) error {
	bytes := 0
	d.out = d.out[:0]
	for _, i := range refs {
		frame := d.Tx.Frame(i)
		if d.Resolves(frame) {
			continue
		}
		bytes += len(frame)
		d.out = append(d.out, d.Tx.Packet(i, hal.EthernetHeaderLen, offset))
	}
	if len(d.out) == 0 {
		return nil
	}
	d.Tx.Count(len(d.out), bytes)
	d.room.give(d.out)
	_, err := d.packets.Write(d.out, offset)
	if err != nil && !isClosed(err) {
		d.Tx.CountDrop(txWriteFailed)
		return nil
	}
	return err
}
