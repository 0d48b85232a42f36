package vm

import (
	"cmp"
	"crypto/rand"
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/blocking"
)

// Frames reads and writes Ethernet frames, without their frame check sequence. One goroutine calls Read, and another
// calls Write. An error of either is the end of the device, so skip those that only mean that the
// far end isn't there, such as ECONNREFUSED on a UDP socket.
type Frames interface {
	// Read waits for frames and returns them. The device copies them before it calls Read again. It drops and counts
	// those shorter than 14 bytes or longer than 65,553.
	Read() ([][]byte, error)

	// Write sends frames, and waits while there is no room. They are valid until it returns. Each has at least 14 bytes,
	// and at most 14 more than the MTU.
	Write(frames [][]byte) error

	// Close ends a Read and a Write that are under way. Every later call of them fails.
	Close() error
}

// Config describes a device of [New]. The zero value is valid.
type Config struct {
	Name string  // of your driver, in logs, errors and statistics; empty: "frames"
	MAC  hal.MAC // of our end; zero: a random one
	MTU  int     // longest IP packet to send, from 68 to 65520 bytes; 0: 1500

	// CsumValid makes the host accept received TCP and UDP checksums without verifying them. Set it only if
	// their sender has verified them. A guest that routes or bridges passes damaged packets on.
	CsumValid bool
}

const (
	minMTU     = 68 // RFC 791
	defaultMTU = 1500
	maxMTU     = 65520 // passt's, which takes frames of at most 65535 bytes

	batch = 128 // most frames of one Write, and datagrams of one Read
)

// New returns a device that carries the frames of f. The device owns f: Close closes it, and New does if it fails.
func New(f Frames, c Config) (hal.Device, error) {
	var metaOf func([]byte) hal.Meta
	if c.CsumValid {
		metaOf = func([]byte) hal.Meta { return hal.Meta{CsumValid: true} }
	}
	d, err := newDevice(cmp.Or(c.Name, "frames"), f, c, metaOf)
	if err != nil {
		return nil, err
	}
	return d, nil
}

// newDevice is New for any driver. metaOf describes the checksum of a received frame, and may be nil.
func newDevice(driver string, f Frames, c Config, metaOf func([]byte) hal.Meta) (*blocking.Device, error) {
	info := hal.Info{Driver: driver, Name: c.Name, MAC: c.MAC, MTU: cmp.Or(c.MTU, defaultMTU)}
	if c.MAC == (hal.MAC{}) {
		rand.Read(info.MAC[1:])
		info.MAC[0] = localMAC
	}
	if metaOf != nil {
		info.RxOffloads = hal.Csum
	}
	err := info.MAC.Check()
	if info.MTU < minMTU || info.MTU > maxMTU {
		err = fmt.Errorf("an MTU of %d: it must be from %d to %d", info.MTU, minMTU, maxMTU)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", driver, err)
	}
	name := driver
	if c.Name != "" && c.Name != driver {
		name += ":" + c.Name
	}
	d := blocking.NewDevice(info, blocking.Config{
		Name: name, Buffer: hal.EthernetHeaderLen + defaultMTU, Batch: batch,
	}, f)
	d.Rx.MetaOf = metaOf
	go d.Fill(f.Read)
	go d.Drain(f.Write)
	return d, nil
}

// localMAC is the first byte of a locally administered address (IEEE Std 802, section 8.4.4).
const localMAC = 2
