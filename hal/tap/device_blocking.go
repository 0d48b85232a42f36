package tap

import (
	"io"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/blocking"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
)

// newBlockingDevice returns a device on an interface whose calls block and carry one packet each, as those of
// the water library do. On Linux only tests use it, because device is faster.
func newBlockingDevice(name string, rw io.ReadWriteCloser, mac hal.MAC, mtu int) hal.Device {
	size := hal.EthernetHeaderLen + mtu + 4 + 1 // with a VLAN tag, and one byte more: a full buffer means a packet that was cut
	d := blocking.NewDevice(
		hal.Info{Driver: "tap", Name: name, Mode: "plain", MAC: mac, MTU: mtu},
		blocking.Config{Name: "tap: interface " + name, Buffer: size, Batch: 1}, rw, "tx-no-memory")
	buf, frames := make([]byte, size), make([][]byte, 1)
	go d.Fill(func() ([][]byte, error) {
		n, err := rw.Read(buf)
		if err != nil {
			return nil, err
		}
		if n == size {
			d.Rx.CountDrop(devqueue.RxTooLong)
			return nil, nil
		}
		frames[0] = buf[:n]
		return frames, nil
	})
	go d.Drain(func(frames [][]byte) error {
		_, err := rw.Write(frames[0])
		return err
	})
	return d
}
