package bridge

import "sync"

// Reasons for drops whose names do not explain them.
const (
	dropTCPBroadcast  = "rx-tcp-broadcast"        // a TCP segment in a broadcast or multicast frame
	dropImpossibleMTU = "rx-icmp-mtu"             // see reportsImpossibleMTU
	DropFragment      = "rx-incomplete-fragments" // a fragment of a packet that was never complete

	// A packet is dropped if its queue is full, or if it has waited in a share for too long.
	DropBacklogFull = "tx-backlog-full" // from the backlog or shareUnpaced
	DropReplies     = "tx-reply-share"  // from shareReplies
)

// drops counts packets that the bridge dropped, by reason.
type drops struct {
	notify func(reason string, packets uint64) // Options.Dropped

	mu sync.Mutex
	n  map[string]uint64
}

func (d *drops) init(admission []string) {
	d.n = map[string]uint64{
		"rx-malformed":    0,
		"rx-other-host":   0,
		"rx-bad-checksum": 0,
		dropImpossibleMTU: 0,
		dropTCPBroadcast:  0,
		"tx-malformed":    0,
		DropBacklogFull:   0,
		DropReplies:       0,
		"tx-device-gone":  0,
		"tx-closed":       0,
	}
	for _, reason := range shedReasons {
		d.n[reason] = 0
	}
	for _, reason := range admission {
		d.n["rx-"+reason] = 0
	}
}

func (d *drops) add(reason string) { d.addMany(reason, 1) }

func (d *drops) addMany(reason string, packets int) {
	if packets == 0 {
		return
	}
	if d.notify != nil {
		d.notify(reason, uint64(packets))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.n[reason] += uint64(packets)
}
