package stack

import (
	"cmp"
	"reflect"
	"slices"
)

// CoreStats are those of one core of a host. Stats has their sums.
type CoreStats struct {
	Turns       uint64 `json:"turns"`
	Sockets     int    `json:"sockets"`
	SegmentsIn  uint64 `json:"segments_in"`
	SegmentsOut uint64 `json:"segments_out"`
	// Passed counts the packets that the core has given to another one: copies of broadcasts and of messages about the
	// link, and packets that have arrived at a core without their socket.
	Passed uint64 `json:"passed"`
}

// addCore adds the statistics of another core. Addresses and routes are the same on all.
func (s *Stats) addCore(c Stats) {
	s.Turns, s.Sockets, s.Waiting, s.Posted = s.Turns+c.Turns, s.Sockets+c.Sockets, s.Waiting+c.Waiting, s.Posted+c.Posted
	s.Unresolved, s.TimeWaits, s.PeerConns = s.Unresolved+c.Unresolved, s.TimeWaits+c.TimeWaits, c.PeerConns
	s.Memory, s.SmallBuffers = s.Memory+c.Memory, s.SmallBuffers+c.SmallBuffers
	s.Cores = append(s.Cores, c.Cores...)
	addCounters(&s.TCP, &c.TCP)
	addCounters(&s.IP, &c.IP)
	addCounters(&s.UDP, &c.UDP)
	for n, other := range c.Interfaces {
		i := &s.Interfaces[n]
		i.Backlog += other.Backlog
		for reason, count := range other.Drops {
			i.Drops[reason] += count
		}
		i.Neighbors = append(i.Neighbors, other.Neighbors...)
		slices.SortStableFunc(i.Neighbors, func(a, b NeighborStats) int { return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(b.MAC, a.MAC)) })
		i.Neighbors = slices.CompactFunc(i.Neighbors, func(a, b NeighborStats) bool { return a.Addr == b.Addr })
	}
}

// addCounters adds the fields of the type uint64.
func addCounters[T any](sum, more *T) {
	a, b := reflect.ValueOf(sum).Elem(), reflect.ValueOf(more).Elem()
	for n := range a.NumField() {
		if f := a.Field(n); f.Kind() == reflect.Uint64 {
			f.SetUint(f.Uint() + b.Field(n).Uint())
		}
	}
}
