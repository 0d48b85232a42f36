package loopback

import (
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"

	"github.com/ringtail-net/ringtail/hal"
)

func init() {
	hal.Register(hal.Driver{
		Name:    "loopback",
		Summary: "an in-memory link between hosts in this process",
		Target:  "name of the link; without a name, the device receives what it sends",
		Keys: []hal.Key{
			hal.IntKey("mtu", minMTU, maxMTU, "MTU in bytes (default 1500)"),
			hal.IntKey("frames", minFrames, maxFrames, "number of frames for each direction of a queue (default 512)"),
			hal.BoolKey("gso", "GSO packets and partial checksums (default on)"),
			hal.IntKey("chunk", minChunk, maxChunk, "buffer size in bytes; longer packets use a chain of buffers (default: no limit)"),
			hal.IntKey("queues", 1, maxQueues, "number of queues, over which connections are spread (default 1)"),
			{Name: "mac", Help: "the host's MAC address (default: derived from the name)", Check: func(v string) error {
				_, err := parseMAC(v)
				return err
			}},
		},
		Open:      open,
		AnyTarget: true,
	})
}

func parseMAC(v string) (hal.MAC, error) {
	m, err := net.ParseMAC(v)
	if err != nil || len(m) != len(hal.MAC{}) || hal.MAC(m).Check() != nil {
		return hal.MAC{}, fmt.Errorf("must be a unicast Ethernet address, as in 02:00:00:00:00:01")
	}
	return hal.MAC(m), nil
}

// wires has the wires that have a name in this process and at least one device, by their wireKey.
var (
	wiresMu sync.Mutex
	wires   = map[string]*Wire{}
)

// wireKey returns the key in wires for a name. Each synctest bubble has its own names, because a
// sender wakes the receiver, and it is a fatal error to use the channels of another bubble. Only
// the first line of a stack trace identifies the caller's bubble. A wire that was made outside of
// all bubbles is visible in each. The caller holds wiresMu.
func wireKey(name string) string {
	if outer := "/" + name; wires[outer] != nil {
		return outer
	}
	var buf [256]byte
	header, _, _ := strings.Cut(string(buf[:runtime.Stack(buf[:], false)]), "\n")
	_, rest, _ := strings.Cut(header, ", synctest bubble ")
	bubble := strings.TrimSuffix(rest, strings.TrimLeft(rest, "0123456789"))
	return bubble + "/" + name
}

func open(s hal.Spec) (hal.Device, error) {
	c := Config{
		Name:    s.Target,
		MTU:     s.Int("mtu", 0),
		NoGSO:   !s.Bool("gso", true),
		Chunk:   s.Int("chunk", 0),
		Reflect: s.Target == "",
		Frames:  s.Int("frames", 0),
		Queues:  s.Int("queues", 0),
	}
	if v := s.Text("mac", ""); v != "" {
		c.MAC, _ = parseMAC(v) // check has parsed it
	}
	if c.Reflect {
		w, err := New(c)
		if err != nil {
			return nil, err
		}
		return w.Device(c)
	}
	wiresMu.Lock()
	defer wiresMu.Unlock()
	key := wireKey(c.Name)
	w, found := wires[key]
	if !found {
		var err error
		if w, err = New(c); err != nil {
			return nil, err
		}
		w.key = key
	} else if w.config.NoGSO && s.Bool("gso", false) {
		return nil, w.differs("gso", "off", "on")
	}
	d, err := w.Device(c)
	if err == nil {
		wires[key] = w
	}
	return d, err
}

// unregister removes the name of a wire that has lost its last device.
func (w *Wire) unregister() {
	wiresMu.Lock()
	defer wiresMu.Unlock()
	if len(w.devices.Load().all) == 0 && wires[w.key] == w {
		delete(wires, w.key)
	}
}
