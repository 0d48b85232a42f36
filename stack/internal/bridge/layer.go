package bridge

import "github.com/ringtail-net/ringtail/hal"

// SetLayer makes the bridge use its device through the wrapper that layer returns, or directly again if layer is nil. The
// wrapper must pass frames on unchanged and at once: those on loan go back by either way. It is never closed. The caller is
// the goroutine that calls Receive.
func (br *Bridge) SetLayer(layer func(hal.Device) hal.Device) {
	dev := br.dev
	if layer != nil {
		dev = layer(dev)
	}
	rx, tx, err := queuesOf(dev, len(br.rx.queues))
	if err != nil { // the device is closed
		return
	}
	br.rx.setQueues(rx...)
	br.tx.mu.Lock()
	defer br.tx.mu.Unlock()
	br.tx.queue = tx[0]
	_, br.tx.packs = tx[0].(hal.Packer)
}

// queuesOf returns the first n queues of a device.
func queuesOf(dev hal.Device, n int) (rx []hal.RxQueue, tx []hal.TxQueue, err error) {
	rx, tx = make([]hal.RxQueue, n), make([]hal.TxQueue, n)
	for i := 0; i < n && err == nil; i++ {
		rx[i], tx[i], err = dev.Queue(i)
	}
	return rx, tx, err
}
