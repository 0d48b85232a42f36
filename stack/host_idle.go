package stack

import (
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
	"github.com/ringtail-net/ringtail/internal/contract/seeded"
)

// joinSearch shows a new host to the search of -sim.all, if the host is in a test's own bubble.
func (h *Host) joinSearch() {
	search := seeded.Search.Load()
	if search != nil && h.own.cfg.Sim == nil && hrtimer.IsVirtual(time.Now()) {
		search.Opened(hostView{Owner: h})
	}
}

// IdleConns implements [seeded.Host].
func (v hostView) IdleConns() (seeded.Conns, bool) {
	for _, e := range v.Owner.all {
		if e.clock.HasCallbacks() {
			return nil, false
		}
	}
	stats := v.Owner.Stats()
	conns := seeded.Conns{}
	for _, c := range slices.Concat(stats.Conns, stats.Unowned) {
		switch {
		case c.State == "LISTEN", c.State == "CLOSED", c.State == "ERROR":
		case c.State == "ESTABLISHED" && c.WritePending == 0 && c.SendQueue == 0:
			conns[seeded.Conn{Socket: c.Socket, Local: c.Local, Peer: c.Peer}] = c.SegmentsIn
		default:
			return nil, false
		}
	}
	return conns, true
}
