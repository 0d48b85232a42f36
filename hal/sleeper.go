package hal

import "time"

// A Sleeper waits for devices to become ready. It is the only way to wait, because drivers never
// block. Only one goroutine at a time may be in Wait. Any goroutine may call Wake and SetWritable,
// and the queues may be used during Wait.
//
// Drain the receive queues before calling Wait. A [Notifier] is edge-triggered and signals only
// when its queue becomes non-empty, so release frames and call Rx until it returns 0. A [Pollable]
// queue is level-triggered, so it is enough to call Rx until it returns fewer frames than would
// fit. If Tx or Alloc found the device full, call SetWritable(true). A goroutine that sets an
// earlier deadline or delays a packet while another goroutine is in Wait must call Wake.
type Sleeper interface {
	// Wait returns nil if there may be packets to receive, if a delayed packet is
	// due, if the devices became writable after SetWritable(true), after Wake, or
	// after the deadline (the zero time is none). It may also return nil for no
	// reason, so the caller checks all of these. After Close it fails with
	// ErrClosed.
	//
	// Wait also returns if a queue became ready between the last Rx and the call of
	// Wait.
	Wait(deadline time.Time) error

	// Wake interrupts the current Wait, or the next one if no goroutine is waiting.
	Wake()

	// SetWritable sets whether Wait also returns when a transmit queue can take
	// more: true while there is a backlog, false otherwise.
	SetWritable(bool)

	// Close ends a Wait and frees the sleeper's resources. It does not close the
	// devices. It is idempotent.
	Close() error
}

// A TxSelector is a [Sleeper] that can wait for only some of its transmit queues. The sleepers from
// [NewSleeper] implement it. Use it if you have several queues or devices: one that has room would
// otherwise end every Wait while another is full.
type TxSelector interface {
	// SelectTx replaces the queues for which SetWritable(true) waits. At first these are all of the
	// sleeper's transmit queues. Any goroutine may call it.
	SelectTx(queues ...TxQueue)
}

// NewSleeper returns a sleeper for all queues of devs. There may be no devs. A device has one sleeper at a
// time.
//
// The sleeper waits for each queue in the first way that the queue or its wrappers ([As]) support:
//
//   - [Pollable], on Linux: by its descriptor.
//   - [Notifier], if the queue is not Pollable: by its function.
//   - [Looker], if all other receive queues that have to be polled are Lookers too and no queue has a
//     descriptor: Wait polls them and returns when one is ready.
//   - otherwise Wait returns after a pause, so that the caller polls. The pause grows from 20 µs to 1 ms, and
//     is short again after a Wake. So a caller that found work calls Wake.
//
// Transmit queues count only after SetWritable(true). Wait returns when a [Pending] packet is due. If all
// receive queues are [Moderated], Wait may pause before it checks them; then Wake and Close take effect after
// that pause.
//
// Without a descriptor and without a Looker, Wait blocks on channels and timers only, so it works in a
// testing/synctest bubble. The sleeper must be created in the bubble. The first Wait returns at once, because
// packets may have arrived before.
func NewSleeper(devs ...Device) (Sleeper, error) {
	var w waitSet
	for _, d := range devs {
		if err := w.addDevice(d); err != nil {
			return nil, err
		}
	}
	return newSleeper(w)
}
