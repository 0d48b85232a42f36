package api

import (
	"cmp"
	"slices"
)

// Stats are the counters of the queue API.
type Stats struct {
	Queues    int    // open descriptors
	Pending   int    // ops in flight
	Unclaimed int    // completions that have not been read yet
	Refused   uint64 // calls refused because of MaxOps

	SGAs     int64  // arrays from Alloc or Pop that were not freed
	SGABytes int64  // their memory
	Misused  uint64 // arrays freed twice, freed or changed during a push, or pushed after they were freed
}

// Stats returns the current counters of this LibOS. The metrics of package debug have their sum for a
// whole host.
func (l *LibOS) Stats() Stats {
	l.mu.Lock()
	s := Stats{
		Queues:    l.queues.Len(),
		Pending:   l.pending,
		Unclaimed: l.completionQueue.n,
		Refused:   l.refused,
	}
	l.mu.Unlock()
	l.blocks.mu.Lock()
	defer l.blocks.mu.Unlock()
	s.SGAs = l.blocks.live
	s.SGABytes = l.blocks.bytes
	s.Misused = l.misused.Load()
	return s
}

// QueueStats returns the sum of the Stats of all LibOSes of the transport. Those that have exited
// still count in Refused and Misused, so that these never decrease.
func (v netView) QueueStats() Stats {
	root := cmp.Or(v.Owner.lib.root, v.Owner.lib)
	root.mu.Lock()
	sum, libs := root.exited, append(slices.Clone(root.others), root)
	root.mu.Unlock()
	for _, l := range libs {
		s := l.Stats()
		sum.Queues += s.Queues
		sum.Pending += s.Pending
		sum.Unclaimed += s.Unclaimed
		sum.Refused += s.Refused
		sum.SGAs += s.SGAs
		sum.SGABytes += s.SGABytes
		sum.Misused += s.Misused
	}
	return sum
}
