package vm

import (
	"fmt"
	"hash/fnv"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/blocking"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/speckey"
	"github.com/ringtail-net/ringtail/hal/offload"
)

func init() {
	hal.Register(hal.Driver{
		Name:    "vm",
		Summary: "a Unix socket to a virtual machine (QEMU, vfkit, libkrun), or to passt",
		Target:  "path of the socket",
		Keys: []hal.Key{
			hal.BoolKey("dgram", "use a datagram socket, with one frame in each datagram, instead of a stream"),
			hal.BoolKey("connect", "act as the guest: connect to the socket instead of creating it"),
			hal.IntKey("mtu", minMTU, maxMTU, "MTU for sending, in bytes (default 1500)"),
			speckey.MAC("the host's MAC address (default: derived from the path)"),
		},
		Open: open,
	})
}

// stallTime is how long a write waits for the peer. It is short, because a device without room stops the writes of its
// host on all devices. Tests change it, so only open reads it.
var stallTime = 100 * time.Millisecond

// The driver's own reasons to drop frames.
const (
	rxOtherGuest = devqueue.DriverDrop + iota
	txStalled
)

// A wire is what a stream or a socket for datagrams reports to its device. Neither returns an error for anything
// that a peer does.
type wire struct {
	devqueue.Counters               // of drops
	up                atomic.Bool   // there is a peer
	guests            func() uint64 // counts the peers so far
	stallTime         time.Duration
}

// device is a device on a socket.
type device struct {
	*blocking.Device
	wire *wire
	mode string
}

func open(s hal.Spec) (hal.Device, error) {
	path, connect := s.Target, s.Bool("connect", false)
	if path == "" {
		return nil, fmt.Errorf("%w: the path of the socket is missing, as in vm:/tmp/net.sock", hal.ErrSpec)
	}
	mac, err := speckey.MACOf(s)
	if err != nil {
		return nil, err
	}
	if mac == (hal.MAC{}) {
		mac = stableMAC(path, connect)
	}
	d, openWire := &device{wire: &wire{stallTime: stallTime}, mode: "stream"}, openStream
	if s.Bool("dgram", false) {
		d.mode, openWire = "dgram", openDatagrams
	}
	f, err := openWire(d.wire, path, connect)
	if err != nil {
		return nil, err
	}
	if d.Device, err = newDevice("vm", f, Config{Name: path, MAC: mac, MTU: s.Int("mtu", 0)}, markPartial); err != nil {
		return nil, err
	}
	return d, nil
}

// markPartial recognizes the partial checksums of libkrun, which strips the virtio-net header that
// would announce them. The host verifies all others, because a guest may forward damaged packets.
func markPartial(frame []byte) hal.Meta {
	m, _ := offload.Partial(frame)
	return m
}

// stableMAC returns an address for one end of a socket. It is the same after a restart, because the peer keeps it in its
// neighbor table and its leases.
func stableMAC(path string, connect bool) hal.MAC {
	abs, _ := filepath.Abs(path) // if it fails, the two ends still differ
	h := fnv.New64a()
	h.Write([]byte(abs))
	mac := hal.MAC(h.Sum(nil)[2:])
	if mac[0] = localMAC; connect {
		mac[0] |= 4
	}
	return mac
}

func (d *device) Info() hal.Info {
	info := d.Device.Info()
	if info.Mode, info.Link = d.mode, hal.LinkDown; d.wire.up.Load() {
		info.Link = hal.LinkUp
	}
	info.Guests = d.wire.guests()
	return info
}

func (d *device) Stats() hal.Stats {
	return devqueue.SumStats([]*devqueue.Counters{&d.Rx.Counters, &d.wire.Counters}, []*devqueue.Counters{&d.Tx.Counters}, "rx-other-guest", "tx-stalled")
}

// drop counts n frames as dropped.
func (w *wire) drop(why devqueue.Drop, n int) {
	for range n {
		w.CountDrop(why)
	}
}
