package loopback

import (
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
)

// Config configures a wire, for [New], or a device on it, for [Wire.Device]. Zero fields mean the
// default. For Device, that is the value given to New.
type Config struct {
	// Name is part of the devices' addresses and shown in [hal.Info]. Only a spec makes the name
	// known in the process.
	Name string

	// MTU is the longest IP packet, 68 to 65521 bytes. Default: 1500.
	MTU int

	// NoGSO disables GSO packets and partial checksums. Without it, packets of up to 65550 bytes
	// pass whole, of any kind in [hal.GSO].
	NoGSO bool

	// Chunk is the size of a buffer, 256 to 65536 bytes. Longer packets are chains. Default: a
	// buffer has room for any packet.
	Chunk int

	// Reflect makes every device of the wire receive its own packets, and no others. It has no
	// effect for Device.
	Reflect bool

	// Frames is how many frames a device can hold in each of three places: allocated and not yet
	// sent, for each tx queue; arrived and not yet received, for each rx queue; and lent by an rx
	// queue. At least 4, and enough for the longest chain. Default: 512.
	Frames int

	// Queues is the number of queues of a device, 1 to 16. The addresses and ports of a packet
	// determine its queue. Default: 1.
	Queues int

	// MAC is the address of a device. It has no effect for New. Default: derived from the wire's
	// name and the number of devices before this one.
	MAC hal.MAC
}

const (
	minMTU, maxMTU, defaultMTU          = 68, 65521, 1500
	minFrames, maxFrames, defaultFrames = 4, 65536, 512
	minChunk, maxChunk                  = 256, 65536
	maxQueues                           = 16

	headroom = 64    // bytes before every allocated frame
	maxGSO   = 65550 // longest GSO packet: an Ethernet header and 64 KiB
)

// withDefaults returns c with its zero fields taken from d, except Reflect and MAC.
func (c Config) withDefaults(d Config) Config {
	if c.Name == "" {
		c.Name = d.Name
	}
	for _, f := range []struct{ v, def *int }{
		{&c.MTU, &d.MTU}, {&c.Chunk, &d.Chunk}, {&c.Frames, &d.Frames}, {&c.Queues, &d.Queues},
	} {
		if *f.v == 0 {
			*f.v = *f.def
		}
	}
	c.NoGSO = c.NoGSO || d.NoGSO
	return c
}

// check expects a config with defaults. Chunk and MAC may be zero.
func (c Config) check() error {
	for _, f := range []struct {
		name      string
		v, lo, hi int
	}{
		{"MTU", c.MTU, minMTU, maxMTU},
		{"Chunk", c.Chunk, minChunk, maxChunk},
		{"Frames", c.Frames, minFrames, maxFrames},
		{"Queues", c.Queues, 1, maxQueues},
	} {
		if f.name == "Chunk" && f.v == 0 {
			continue
		}
		if f.v < f.lo || f.v > f.hi {
			return fmt.Errorf("loopback: %s is %d, must be from %d to %d", f.name, f.v, f.lo, f.hi)
		}
	}
	if n := c.chain(c.maxLen()); n > c.Frames {
		return fmt.Errorf("loopback: a packet can have %d frames of %d bytes: Frames must be at least that, not %d", n, c.Chunk, c.Frames)
	}
	if c.MAC.IsMulticast() {
		return fmt.Errorf("loopback: %v is a group address, a device's own must be unicast", c.MAC)
	}
	return nil
}

// maxPacket returns the length of the longest packet that is not a GSO packet.
func (c *Config) maxPacket() int { return hal.EthernetHeaderLen + c.MTU }

// maxLen returns the length of the longest packet.
func (c *Config) maxLen() int {
	if c.NoGSO {
		return c.maxPacket()
	}
	return max(maxGSO, c.maxPacket())
}

// chain returns how many buffers a packet of size bytes needs.
func (c *Config) chain(size int) int {
	if c.Chunk == 0 {
		return 1
	}
	return max(1, (size+c.Chunk-1)/c.Chunk)
}

func (c *Config) offloads() hal.Offload {
	if c.NoGSO {
		return 0
	}
	return hal.Csum | hal.TSO4 | hal.TSO6 | hal.USO
}
