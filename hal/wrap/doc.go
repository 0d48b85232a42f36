// Package wrap provides middleware for devices: fault injection, packet capture, tracing and
// counters. Each wrapper takes a [hal.Device] and returns another, so wrappers can be stacked, and
// they need no support from the host or the driver:
//
//	dev, err := hal.Open("tap:rt0?host=10.77.0.1/24")
//	faults, err := wrap.ParseFaults("drop=1%,delay=5ms")
//	dev = wrap.Inject(dev, wrap.InjectOptions{Faults: faults, Seed: 7})
//	dev = wrap.Pcap(dev, pcapng.NewWriter(file, "my program"), wrap.PcapOptions{})
//
// [Inject] drops, delays and corrupts wire frames. [Pcap] records packets in a file, [Trace] logs
// them, and [Stats] counts them. [Pace] sets interrupt moderation. A wrapper owns the device that
// it wraps, so closing the outermost wrapper closes them all.
//
// # Order of wrappers
//
// The wrapper added last is the outermost, closest to the host. Each wrapper sees packets as they
// are at its position. With Pcap outside Inject, as above, the capture shows what the host sends,
// including whole GSO packets, and what the host receives after faults are applied. With Pcap
// inside Inject, the capture would show transmitted wire frames with their duplicates and bit
// errors, and received packets as the device delivers them, including GSO packets, before faults
// are applied.
//
// # Writing a wrapper
//
// Embed the device, override the methods that you need, and implement Unwrap on the device and on
// both queues. This wrapper counts calls of Flush; the package's example has the complete code:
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
// Do not omit Unwrap. An embedded interface promotes only its own methods, and [hal.As] relies on
// Unwrap to find the optional ones. A wrapper without Unwrap compiles, but hides the descriptor
// that the sleeper waits on, the [hal.Steerer] that directs the host's traffic to the device, and
// the driver's drop counters. Nothing then wakes the host.
//
// A wrapper must implement the optional interfaces whose behaviour it changes. If it holds packets
// back, it implements [hal.Pending] and [hal.Buffered]. If it can become full by itself, it
// implements [hal.Notifier], and forwards Notify to the wrapped queue. If it changes the format of
// packets, it adjusts [hal.Info].
//
// Each queue is used by one goroutine at a time, but the receive and transmit queues may be used
// concurrently. Only state that both queues share needs a lock. Frames are on loan: a frame belongs
// to the device after Tx, so read it before that call, and copy a received frame if you need to
// delay it. Use package haltest to check that the wrapped device still satisfies the contract.
package wrap
