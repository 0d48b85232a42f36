package tap

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// txNoMemory is the driver's own reason to drop a packet: the kernel has no memory for it.
const (
	txNoMemory = netif.DriverDrop
	ownDrop    = "tx-no-memory" // its name
)

// sumStats adds up the counters of the queues.
func sumStats(rx, tx []*netif.Counters) hal.Stats {
	return netif.SumStats(rx, tx, ownDrop)
}
