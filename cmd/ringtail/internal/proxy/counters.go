package proxy

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/gateway"
)

// Stats are the counters of one listener at one moment.
type Stats struct {
	Kind    string `json:"kind"`             // "forward", "publish" or "socks"
	Network string `json:"network"`          // "tcp" or "udp"
	Listen  string `json:"listen"`           // the address, with the port that it got
	Target  string `json:"target,omitempty"` // of a route

	// Open is the number of open connections and conversations, Total that of all since the
	// start, Failed that of those that could not be opened or ended with an error.
	Open   int64  `json:"open"`
	Total  uint64 `json:"total"`
	Failed uint64 `json:"failed"`
	// Dropped counts datagrams that were not passed on.
	Dropped uint64 `json:"dropped"`
	// ToTarget and ToClient count bytes that were passed on.
	ToTarget uint64 `json:"to_target_bytes"`
	ToClient uint64 `json:"to_client_bytes"`
}

// counters belong to one listener.
type counters struct {
	*gateway.Counters
	open                          atomic.Int64
	total, failed                 atomic.Uint64
	kind, network, listen, target string
}

// holder returns the target that holds the place of a new connection or conversation.
func (c *counters) holder() string {
	if c.kind == "socks" {
		return "SOCKS clients without a target"
	}
	return c.network + "/" + c.target
}

// begin and end count so that a connection in total and not in open has ended, and is in failed if it
// failed.
func (c *counters) begin() {
	c.open.Add(1)
	c.total.Add(1)
}

func (c *counters) end(err error) {
	if err != nil {
		c.failed.Add(1)
	}
	c.open.Add(-1)
}

func (c *counters) read() Stats {
	total := c.total.Load()
	open := c.open.Load() // after total, and before failed: see begin
	return Stats{
		Kind: c.kind, Network: c.network, Listen: c.listen, Target: c.target,
		Open: open, Total: total, Failed: c.failed.Load(), Dropped: c.Dropped.Load(),
		ToTarget: c.ToTarget.Load(), ToClient: c.ToClient.Load(),
	}
}
