//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"math/rand/v2"
	"net/netip"
)

// QueueOf implements [hal.Spreader].
func (d *device) QueueOf(src, dst netip.AddrPort) int { return d.rss.QueueOf(src, dst) }

// setRSSKey gives a random key to a NIC that has none.
func (o *opening) setRSSKey() error {
	d := o.device
	if !d.nic.driver.needsRSSKey || d.Queues < 2 || o.info.rx&C.RT_RSS == 0 {
		return nil
	}
	r := &C.struct_rt_rss{key_len: 40} // the usual length of a Toeplitz key
	for i := range r.key_len {
		r.key[i] = C.uint8_t(rand.Uint32())
	}
	if err := toError(C.rt_port_set_rss(d.port, r)); err != nil {
		o.warnf("the NIC has refused an RSS key (%v), so packets pass between the cores: use --cores 1", err)
	}
	return nil
}

// readRSS reads how the started port chooses among its queues. A port that does not report it works all the same.
func (o *opening) readRSS() error {
	d := o.device
	r := new(C.struct_rt_rss)
	if d.Queues < 2 || C.rt_port_rss(d.port, r) != 0 {
		return nil
	}
	d.portRSS = r
	d.rss.TCP4, d.rss.TCP6 = r.tcp4 != 0, r.tcp6 != 0
	for _, b := range r.key[:r.key_len] {
		d.rss.Key = append(d.rss.Key, byte(b))
	}
	for _, q := range r.table[:r.table_len] {
		if int(q) >= d.Queues {
			d.rss.Table = nil // the port reports a table that it cannot be using
			break
		}
		d.rss.Table = append(d.rss.Table, int(q))
	}
	return nil
}

// restoreRSS makes a port that was reset choose its queues as before. Some drivers draw a new key,
// and the packets of open connections would then arrive on other cores.
func (d *device) restoreRSS() error {
	now := new(C.struct_rt_rss)
	if d.portRSS == nil || C.rt_port_rss(d.port, now) == 0 && *now == *d.portRSS {
		return nil
	}
	return toError(C.rt_port_set_rss(d.port, d.portRSS))
}
