package tap

import (
	"fmt"
	"io"
	"sync"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// blockingDevice is a device on an interface whose calls block and carry one packet each, as those of
// the water library do. One goroutine reads ahead, and another writes what Tx has queued. On
// Linux only tests use it, because device is faster.
type blockingDevice struct {
	name string
	mac  hal.MAC
	mtu  int
	rw   io.ReadWriteCloser
	rx   *netif.BlockingRx
	tx   *netif.BlockingTx

	closing sync.Once
	done    chan struct{} // closed by Close
}

func newBlockingDevice(name string, rw io.ReadWriteCloser, mac hal.MAC, mtu int) *blockingDevice {
	d := &blockingDevice{name: name, mac: mac, mtu: mtu, rw: rw, done: make(chan struct{})}
	longest := mtu + hal.EthernetHeaderLen
	c := netif.BlockingConfig{
		Name: "tap: interface " + name, Done: d.done, MaxFrame: longest, Batch: 1,
		Buffer: longest + 4 + 1, // with a VLAN tag, and one byte more: a full buffer means a packet that was cut
	}
	d.rx, d.tx = netif.NewBlockingRx(c), netif.NewBlockingTx(c)
	go d.fill()
	go d.drain()
	return d
}

func (d *blockingDevice) Info() hal.Info {
	return hal.Info{
		Driver: "tap", Name: d.name, Mode: "plain", MAC: d.mac, MTU: d.mtu, Queues: 1,
		Loans: netif.PacketLoans, Headroom: netif.Headroom, MaxChain: 1,
	}
}

func (d *blockingDevice) Stats() hal.Stats {
	return sumStats([]*netif.Counters{&d.rx.Counters}, []*netif.Counters{&d.tx.Counters})
}

func (d *blockingDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	if d.rx.Closed() {
		return nil, nil, hal.ErrClosed
	}
	if i != 0 {
		return nil, nil, fmt.Errorf("tap: %s has no queue %d: it has one", d.name, i)
	}
	return d.rx, d.tx, nil
}

// Close implements [hal.Device]. It does not wait for the goroutines, because some systems do
// not end a pending read.
func (d *blockingDevice) Close() (err error) {
	d.closing.Do(func() {
		close(d.done)
		err = d.rw.Close()
		d.rx.CallNotify()
		d.tx.CallNotify()
	})
	return err
}

// fill reads packets before Rx asks for them.
func (d *blockingDevice) fill() {
	for {
		select {
		case <-d.done:
			return
		case i := <-d.rx.Empty:
			buf := d.rx.Bytes(i)
			n, err := d.rw.Read(buf)
			switch {
			case err != nil:
				d.rx.Fail(fmt.Errorf("read: %w", err))
				return
			case n < hal.EthernetHeaderLen:
				d.rx.CountDrop(netif.RxRunt)
				d.rx.Empty <- i
			case n == len(buf):
				d.rx.CountDrop(netif.RxTooLong)
				d.rx.Empty <- i
			default:
				d.rx.Deliver(i, buf[:n])
				d.rx.CallNotify()
			}
		}
	}
}

// drain writes the packets that Tx has queued.
func (d *blockingDevice) drain() {
	for {
		select {
		case <-d.done:
			return
		case i := <-d.tx.Full:
			frame := d.tx.Frame(i)
			d.tx.Count(1, len(frame)) // before a peer can receive the frame; a Write that fails ends the queue
			if _, err := d.rw.Write(frame); err != nil {
				d.tx.Fail(fmt.Errorf("write: %w", err))
				return
			}
			d.tx.Empty <- i
			d.tx.CallNotify()
		}
	}
}
