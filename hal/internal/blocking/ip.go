package blocking

import (
	"io"
	"os"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/iplink"
)

// An IPDevice is a [Device] on a link of plain IP packets. Its driver either starts goroutines that
// use the queues, or lets the link's own goroutines call ReadPackets and WritePackets.
type IPDevice struct {
	*Device
	iplink.Ethernet

	// ReadPackets calls these functions, if they are set. Gather may delay a batch whose first
	// frame has been taken, so that it grows. Filter reports whether a frame belongs into the batch.
	// The frame still counts as unsent during both calls, so a closing host waits for them.
	Gather func()
	Filter func(frame []byte) bool
}

// NewIPDevice is [NewDevice] for a link of IP packets. It also sets c.Accept and the MAC address.
func NewIPDevice(info hal.Info, c Config, link io.Closer, driverDrops ...string) *IPDevice {
	c.Accept = iplink.Accept
	return &IPDevice{Device: NewDevice(info, c, link, driverDrops...), Ethernet: iplink.NewEthernet()}
}

// Info implements [hal.Device].
func (d *IPDevice) Info() hal.Info {
	info := d.Device.Info()
	info.MAC = d.MAC
	return info
}

// Resolves reports whether a frame to send is ARP or NDP, and so must not leave the device. If it
// needs an answer, Resolves waits until the host has room for that.
func (d *IPDevice) Resolves(frame []byte) bool {
	if !iplink.IsResolution(frame) {
		return false
	}
	if answer := d.Answer(frame); answer != nil {
		d.Receive([][]byte{answer})
	}
	return true
}

// admits reports whether the host may receive a packet of this size, and otherwise counts a drop.
func (d *IPDevice) admits(size int) bool {
	switch {
	case size < 1:
		d.Rx.CountDrop(devqueue.RxRunt)
	case size > devqueue.GSOMax-hal.EthernetHeaderLen: // the MTU limits only what we send
		d.Rx.CountDrop(devqueue.RxTooLong)
	default:
		return true
	}
	return false
}

// WritePackets copies the packets bufs[i][offset:] to the host, and waits while that has no room.
// It returns how many it has delivered or dropped. Several goroutines may call it.
func (d *IPDevice) WritePackets(bufs [][]byte, offset int) (int, error) {
	q := d.Rx
	if q.Closed() {
		return 0, os.ErrClosed
	}
	defer q.CallNotify()
	for n, b := range bufs {
		size := len(b) - offset
		if !d.admits(size) {
			continue
		}
		i, ok := q.acquire(hal.EthernetHeaderLen + size)
		if !ok {
			return n, os.ErrClosed
		}
		frame := append(q.Bytes(i)[:hal.EthernetHeaderLen], b[offset:]...)
		if d.PutHeader(frame) {
			q.Deliver(i, frame)
		} else {
			q.CountDrop(devqueue.RxBadHeader)
			q.Empty <- i
		}
	}
	return len(bufs), nil
}

// ReadPackets waits until the host sends a packet. It copies as many queued packets as it can to
// bufs[i][offset:], and their lengths to sizes. Several goroutines may call it.
func (d *IPDevice) ReadPackets(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	q := d.Tx
	for n == 0 && len(bufs) > 0 {
		if q.Closed() { // the select might prefer a frame
			return 0, os.ErrClosed
		}
		select {
		case <-q.Done:
		case first := <-q.Full:
			if d.Gather != nil {
				d.Gather()
			}
			n = d.copyBatch(first, bufs, sizes, offset)
			q.CallNotify()
		}
	}
	return n, nil
}

// copyBatch is ReadPackets without the waiting. It begins with the frame in buffer i.
func (d *IPDevice) copyBatch(i int, bufs [][]byte, sizes []int, offset int) (n int) {
	q := d.Tx
	for {
		frame := q.Frame(i)
		switch packet := frame[hal.EthernetHeaderLen:]; {
		case d.Resolves(frame):
		case len(packet) > len(bufs[n])-offset:
			q.CountDrop(devqueue.TxTooLong)
		case d.Filter == nil || d.Filter(frame):
			sizes[n] = copy(bufs[n][offset:], packet)
			q.Count(1, len(frame))
			n++
		}
		q.Empty <- i
		if n == len(bufs) {
			return n
		}
		select {
		case i = <-q.Full:
		default:
			return n
		}
	}
}
