// Package wrap puts layers around a device. Each layer takes a [hal.Device] and is one, so layers
// can be stacked. Neither the host above nor the driver below has to support them:
//
//	dev, err := hal.Open("tap:rt0?host=10.77.0.1/24")
//	faults, err := wrap.ParseFaults("drop=1%,delay=5ms")
//	dev = wrap.Inject(dev, wrap.InjectOptions{Faults: faults, Seed: 7})
//	dev = wrap.Pcap(dev, pcapng.NewWriter(file, "my program"), wrap.PcapOptions{})
//
// There are five: [Inject] loses, delays and damages wire frames, [Pcap] records packets in a file,
// [Trace] logs them, [Stats] counts them, and [Pace] sets the interrupt moderation. A wrapper owns
// the device it was given: closing the outermost closes all.
//
// # Order
//
// The last one added is the outermost, next to the host. Each sees the packets at its own place.
// Pcap outside of Inject, as above, records what the host sends, including whole GSO packets, and
// what reaches it after all faults. Inside of Inject it would record wire frames on transmit, with
// the duplicates and flipped bits. On receive it would record what the device delivers, including
// GSO packets, before the faults.
//
// # Writing a wrapper
//
// Embed the device, change the methods that matter, and write Unwrap for the device and for both
// queues. This wrapper counts doorbells. The package's example has all of it:
//
//	type bell struct {
//		hal.TxQueue
//		rings *atomic.Uint64
//	}
//
//	func (b bell) Unwrap() hal.TxQueue { return b.TxQueue }
//
//	func (b bell) Flush() error {
//		b.rings.Add(1)
//		return b.TxQueue.Flush()
//	}
//
// The trap is Unwrap. An embedded interface forwards its own methods and no others. So a wrapper
// without Unwrap hides the descriptor for which the sleeper waits, the [hal.Steerer] that directs
// this host's traffic to the device, and the driver's drop counters. It compiles, and then nothing
// wakes the host. [hal.As] uses Unwrap to find them. A wrapper must implement itself what it
// changes: one that holds packets back is a [hal.Pending] and a [hal.Buffered], one that can be full for
// reasons of its own is a [hal.Notifier] (and passes Notify on), and one that changes the form of packets changes
// [hal.Info].
//
// Each queue is used by one goroutine, and the rx and the tx queue may be used by different ones.
// So state of both needs a lock, and state of one does not. A frame is on loan: after Tx it belongs
// to the device, so read it before. To delay a received frame, copy it. Package haltest tests
// whether the result fulfils the contract of a device.
package wrap
