package devqueue

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
)

// A Drop is the reason for which a queue drops a packet.
type Drop int

// The reasons that the drivers share.
const (
	RxBadHeader Drop = iota // the kernel's virtio-net header contradicts the packet, or cannot describe it
	RxRunt                  // shorter than an Ethernet header
	RxTooLong               // longer than the buffers: the MTU of a TAP was raised, or the first packets of BIG TCP
	TxRunt                  // shorter than an Ethernet header
	TxTooLong               // longer than the MTU or, as a GSO packet, than GSOMax
	TxOffload               // needs an offload that is not in Info.TxOffloads
	TxChained               // a chain: Alloc of these devices returns none
	TxRejected              // the kernel finds the packet or its header malformed
	TxLinkDown              // the interface is down
	DriverDrop              // the first of up to three reasons that a driver defines itself
)

var dropNames = [DriverDrop]string{
	RxBadHeader: "rx-bad-header",
	RxRunt:      "rx-runt",
	RxTooLong:   "rx-too-long",
	TxRunt:      "tx-runt",
	TxTooLong:   "tx-too-long",
	TxOffload:   "tx-offload",
	TxChained:   "tx-chained",
	TxRejected:  "tx-rejected",
	TxLinkDown:  "tx-link-down",
}

// Counters count the packets of one queue. Any goroutine may add to them and read them.
type Counters struct {
	packets, bytes atomic.Uint64
	drops          [DriverDrop + 3]atomic.Uint64
}

// Count adds packets that were received or sent.
func (c *Counters) Count(packets, bytes int) {
	if packets > 0 {
		c.packets.Add(uint64(packets))
		c.bytes.Add(uint64(bytes))
	}
}

// CountedBytes returns the sum of the bytes that were passed to Count.
func (c *Counters) CountedBytes() uint64 { return c.bytes.Load() }

// CountDrop adds a packet that was dropped.
func (c *Counters) CountDrop(why Drop) { c.drops[why].Add(1) }

// Dropped returns how many packets were dropped for a reason.
func (c *Counters) Dropped(why Drop) uint64 { return c.drops[why].Load() }

// SumStats adds up the counters of a device's queues. driverDrops are the names of the
// driver's own reasons, from [DriverDrop] on.
func SumStats(rx, tx []*Counters, driverDrops ...string) hal.Stats {
	names := append(dropNames[:], driverDrops...)
	s := hal.Stats{Drops: make(map[string]uint64, len(names)+1)}
	for _, c := range rx {
		s.RxPackets += c.packets.Load()
		s.RxBytes += c.bytes.Load()
	}
	for _, c := range tx {
		s.TxPackets += c.packets.Load()
		s.TxBytes += c.bytes.Load()
	}
	for why, name := range names {
		s.Drops[name] = 0 // reported from the start
		for _, queues := range [][]*Counters{rx, tx} {
			for _, c := range queues {
				s.Drops[name] += c.Dropped(Drop(why))
			}
		}
	}
	return s
}
