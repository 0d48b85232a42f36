package tap

import "github.com/ringtail-net/ringtail/hal/internal/netif"

// The driver's own reason to drop a packet, and its name: the kernel has no memory for the packet.
const (
	txNoMemory     = netif.DriverDrop
	txNoMemoryName = "tx-no-memory"
)
