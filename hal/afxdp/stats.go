package afxdp

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
)

// A reason is why a packet was lost.
type reason int

const (
	rxBadDescriptor reason = iota
	rxRunt
	rxTooLong
	txRunt
	txTooLong
	txOffload
	txBusy
	txLinkDown
	txBadCompletion
	reasons
)

var reasonNames = [reasons]string{
	rxBadDescriptor: "rx-bad-descriptor", // a descriptor that is not ours: the kernel, or our memory, is damaged
	rxRunt:          "rx-runt",           // shorter than an Ethernet header
	rxTooLong:       "rx-too-long",       // longer than the MTU when the device was opened
	txRunt:          "tx-runt",           // shorter than an Ethernet header
	txTooLong:       "tx-too-long",       // longer than the MTU
	txOffload:       "tx-offload",        // needs an offload that is not in Info.TxOffloads, or contradicts itself
	txBusy:          "tx-busy",           // the kernel dropped it while sending (EBUSY): no carrier, or no room or a lower MTU at a veth's peer
	txLinkDown:      "tx-link-down",      // the interface is down, or has no carrier
	txBadCompletion: "tx-bad-completion", // the kernel returned a chunk that it did not have
}

// The kernel's own counters (XDP_STATISTICS). Not all of them count packets.
const (
	// rxNoBuffer counts how often the kernel found the fill ring empty: there are too many loans, or
	// the reader is too slow. If it copies, each time loses a packet. rxDropped does not count these
	// again. With zero-copy the card asks in advance, and counts the packets that it loses.
	rxNoBuffer = "rx-no-buffer"
	rxRingFull = "rx-ring-full" // the receive ring was full: the reader is too slow
	// rxDropped counts other packets that the kernel dropped: too long, or with too few free buffers
	// for all their pieces.
	rxDropped = "rx-dropped"
	// rxBadBuffer is zero on every Linux so far: the kernel skips an invalid address in the fill ring,
	// and reports the count of another ring.
	rxBadBuffer = "rx-bad-buffer"
	txRejected  = "tx-rejected" // descriptors that the kernel refuses
)

// counters belong to one rx or tx queue, which alone writes them. Any goroutine may read them.
type counters struct {
	packets, bytes, partial atomic.Uint64
	drops                   [reasons]atomic.Uint64
}

func (c *counters) count(packets, bytes int) {
	if packets > 0 {
		c.packets.Add(uint64(packets))
		c.bytes.Add(uint64(bytes))
	}
}

func (c *counters) countDrop(why reason) { c.drops[why].Add(1) }

func (c *counters) addDrops(to map[string]uint64) {
	for why, name := range reasonNames {
		to[name] += c.drops[why].Load()
	}
}

// kernelDrops counts the packets that the kernel has lost, of one socket or of several.
type kernelDrops struct {
	noBuffer, ringFull, dropped, badBuffer, rejected uint64
}

func (k *kernelDrops) add(o kernelDrops) {
	k.noBuffer += o.noBuffer
	k.ringFull += o.ringFull
	k.dropped += o.dropped
	k.badBuffer += o.badBuffer
	k.rejected += o.rejected
}

func (k *kernelDrops) into(m map[string]uint64) {
	m[rxNoBuffer] = k.noBuffer
	m[rxRingFull] = k.ringFull
	m[rxDropped] = k.dropped
	m[rxBadBuffer] = k.badBuffer
	m[txRejected] = k.rejected
}

func sum(rx, tx []*counters) hal.Stats {
	s := hal.Stats{Drops: make(map[string]uint64, reasons+8)}
	for _, c := range rx {
		s.RxPackets += c.packets.Load()
		s.RxBytes += c.bytes.Load()
		s.RxBlank += c.partial.Load()
		c.addDrops(s.Drops)
	}
	for _, c := range tx {
		s.TxPackets += c.packets.Load()
		s.TxBytes += c.bytes.Load()
		c.addDrops(s.Drops)
	}
	return s
}
