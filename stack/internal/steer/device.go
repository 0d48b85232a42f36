package steer

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/addrlist"
)

// A splitDevice is a device whose queues belong to several cores.
type splitDevice struct {
	hal.Device
	queues int
	groups []atomic.Pointer[[]netip.Addr] // by core, the Groups of locals

	mu     sync.Mutex
	locals []hal.Local // by core
	failed error
}

// firstError records err if it is the device's first error, and returns the first error. That error
// is the real cause, whereas other cores may afterwards see only that the device is closed.
func (d *splitDevice) firstError(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failed == nil {
		d.failed = err
	}
	return d.failed
}

// A view is the part of a device that belongs to one core. With n cores, it has every nth queue. A
// core without a queue receives only the packets that other cores pass to it, and sends through the
// queue of another core.
type view struct {
	*splitDevice
	core  int
	relay *relay // nil unless the core has no queue
}

// firstView is the view of the first core. It exposes the device's counters and its other optional
// interfaces, and it closes the device.
type firstView struct{ *view }

func (v firstView) Unwrap() hal.Device { return v.Device }
func (v firstView) Close() error       { return v.Device.Close() }

// IsRelayed reports whether d, a result of [Group.Views], has no queue. Its frames then pass
// through the bridge of another core.
func IsRelayed(d hal.Device) bool {
	v, ok := d.(*view)
	return ok && v.relay != nil
}

// Views divides the device of the host's next interface among the cores, and returns the view of
// each core. Closing the first view closes the device.
func (g *Group) Views(d hal.Device) []hal.Device {
	n, index := len(g.members), len(g.devices)
	shared := &splitDevice{Device: d, queues: d.Info().Queues, locals: make([]hal.Local, n)}
	shared.groups = make([]atomic.Pointer[[]netip.Addr], n)
	g.devices = append(g.devices, shared)
	if n == 1 {
		return []hal.Device{d}
	}
	views := []hal.Device{firstView{&view{splitDevice: shared}}}
	for k := 1; k < n; k++ {
		v := &view{splitDevice: shared, core: k}
		if k >= shared.queues {
			v.relay = &relay{from: g.members[k], through: g.members[k%shared.queues], index: index}
		}
		views = append(views, v)
	}
	return views
}

func (v *view) Info() hal.Info {
	i := v.Device.Info()
	n := len(v.locals)
	i.Queues = (v.queues - v.core + n - 1) / n
	if v.relay != nil {
		i.Queues = 1
		i.TxOffloads = 0
		i.GSOMax = 0
		i.Headroom = 0
	}
	return i
}

func (v *view) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	if v.relay != nil {
		return noPackets{}, v.relay, nil
	}
	return v.Device.Queue(v.core + i*len(v.locals))
}

func (v *view) Close() error { return nil }

// SetLocal implements hal.Steerer. It gives the device the addresses of the first core, which has
// all of them, and the multicast groups of all cores. l.Groups must be a list of package addrlist.
func (v *view) SetLocal(l hal.Local) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	before := v.locals[v.core]
	v.locals[v.core] = l
	all := v.locals[0]
	all.Groups = nil
	for _, l := range v.locals {
		all.AnyAddr = all.AnyAddr || l.AnyAddr
		all.Groups = addrlist.Union(all.Groups, l.Groups)
	}
	err := hal.SetLocal(v.Device, all)
	if err != nil {
		v.locals[v.core] = before
		return err
	}
	v.groups[v.core].Store(&l.Groups)
	return nil
}

// isMember reports whether a core has joined a multicast group on the device. It takes no lock.
func (d *splitDevice) isMember(core int, group netip.Addr) bool {
	groups := d.groups[core].Load()
	return groups != nil && addrlist.Contains(*groups, group)
}

// noPackets is the receive queue of a core that has no queue of the device. It is a hal.Notifier,
// so that the event loop does not poll it.
type noPackets struct{}

func (noPackets) Rx([]hal.Frame) (int, error) { return 0, nil }
func (noPackets) Release([]hal.Frame)         {}
func (noPackets) Notify(func())               {}

// A relay is the transmit queue of a core that has no queue of the device. It passes the frames to
// another core, which sends them.
type relay struct {
	from, through *Member
	index         int // the index of the interface
	frames        [][]byte
	inFlight      atomic.Int64 // flushed frames that the other core has not taken yet
	writable      atomic.Pointer[func()]
}

// maxRelayed is how many frames of a relay may wait for the other core. The resets that a simulated
// host sends in Close may exceed it, because no later turn would send the rest.
const maxRelayed = 256

func (r *relay) Alloc(fs []hal.Frame, size int) (int, error) {
	if int(r.inFlight.Load())+len(r.frames) >= maxRelayed && !r.from.closed {
		return 0, nil
	}
	fs[0].Lend(make([]byte, size), 0, size, 0)
	return 1, nil
}

func (r *relay) Tx(fs []hal.Frame) (int, error) {
	for i := range fs {
		r.frames = append(r.frames, fs[i].Data)
	}
	return len(fs), nil
}

func (r *relay) Flush() error {
	frames := r.frames
	r.frames = nil
	r.inFlight.Add(int64(len(frames)))
	r.through.core.Post(func() {
		for _, f := range frames {
			r.through.links[r.index].bridge.RelayFrame(f)
		}
		r.inFlight.Add(-int64(len(frames)))
		if f := r.writable.Load(); f != nil && *f != nil {
			(*f)()
		}
	})
	return nil
}

// Unsent implements hal.Buffered.
func (r *relay) Unsent() int { return len(r.frames) + int(r.inFlight.Load()) }

func (r *relay) Release([]hal.Frame) {}
func (r *relay) Notify(f func())     { r.writable.Store(&f) }
