package tap

import "github.com/ringtail-net/ringtail/hal/internal/devqueue"

// The driver's own reason to drop a packet, and its name: the kernel has no memory for the packet.
const (
	txNoMemory     = devqueue.DriverDrop
	txNoMemoryName = "tx-no-memory"
)
