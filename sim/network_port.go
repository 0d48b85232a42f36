package sim

import (
	"fmt"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
)

// A Port connects a host to a switch. The zero Port is on the world's default network, with an IPv4
// address that the world chooses.
type Port struct {
	// Net is the switch. Nil means the world's default switch.
	Net *Switch `json:"-"`
	// Addrs are the port's addresses. The default is 10.n.x.y/16, where n is the number of the
	// switch and x.y is the number of the host on that switch.
	Addrs []netip.Prefix
	// Link applies to both directions of the cable; see [Cable.SetUp].
	Link Link
}

// ringFrames is how many frames the rings between a host and its port hold.
const ringFrames = 128

// A port is the network's side of a host's interface: the far end of a wire to the host's device.
// The device could be of any other kind.
type port struct {
	host      *Host
	name      string
	addrs     []netip.Prefix
	mac       hal.MAC
	mtu       int
	cable     *Cable
	captureID int // of its interface in the capture

	far hal.Device // nil: the host is down
	rx  hal.RxQueue
	tx  hal.TxQueue
}

// portBuffers is memory for frames between ports and devices. All ports share it, because only one
// of them is in use at a time.
type portBuffers struct {
	cutter offload.Cutter
	pieces [][]byte
	frames [ringFrames]hal.Frame
}

// openDevice makes a wire to the host, and returns the host's end.
func (p *port) openDevice() (hal.Device, error) {
	wire, err := loopback.New(loopback.Config{Name: p.host.name, MTU: p.mtu, Frames: ringFrames})
	if err != nil {
		return nil, err
	}
	near, err := wire.Device(loopback.Config{MAC: p.mac})
	if err != nil {
		return nil, err
	}
	if p.far, err = wire.Device(loopback.Config{}); err != nil {
		return nil, err
	}
	p.rx, p.tx, err = p.far.Queue(0)
	return near, err
}

// closeDevice closes the far end of the wire. From then on frames for the host are lost.
func (p *port) closeDevice() {
	if p.far != nil {
		p.far.Close()
		p.far = nil
		p.host.w.barriers.deliverHeld()
	}
}

// sendFrames sends the frames that the host has given to its device. It reports whether the device
// was full, so that there may be more.
func (p *port) sendFrames() (full bool) {
	if p.far == nil {
		return false
	}
	fs := p.host.w.buffers.frames[:]
	n, err := p.rx.Rx(fs)
	must(err)
	for at := 0; at < n; {
		c := hal.ChainLen(fs[at:n])
		p.send(fs[at : at+c])
		at += c
	}
	p.rx.Release(fs[:n])
	clear(fs[:n])
	return n == len(fs)
}

// send cuts a packet of the host into frames, and puts them on the cable.
func (p *port) send(chain []hal.Frame) {
	w := p.host.w
	x := &w.buffers
	x.pieces = offload.Frames(chain, x.pieces[:0])
	if x.cutter.Reset(x.pieces, chain[0].Meta, 0) != nil {
		w.countLoss("malformed")
		return
	}
	for x.cutter.More() {
		buf := w.arena.alloc(x.cutter.Len())
		out := [1]hal.Frame{hal.NewFrame(buf, 0, len(buf), 0)}
		x.cutter.Next(out[:])
		w.stats.Sent++
		f := frame{data: buf, from: p.host, number: uint32(w.stats.Sent)}
		p.capture(pcapng.Out, f, p.cable.up.send(f, false))
	}
	clear(x.pieces)
}

// receive implements frameReceiver: a frame has arrived at the host.
func (p *port) receive(f frame) {
	w := p.host.w
	if p.far == nil {
		p.capture(pcapng.Unknown, f, w.countLoss("host down"))
		return
	}
	if w.barriers.isHeld(f, p) {
		p.capture(pcapng.Unknown, f, "held")
		w.barriers.held = append(w.barriers.held, heldFrame{f, p})
		return
	}
	if !p.put(f.data) {
		p.host.drive() // this empties the ring
		if p.far == nil || !p.put(f.data) {
			p.capture(pcapng.Unknown, f, w.countLoss("ring full"))
			return
		}
	}
	w.stats.Received++
	p.capture(pcapng.In, f, f.note)
	p.host.rxPending = true
	w.loop.schedule(p.host)
}

// put writes a frame to the host's device. It returns false if the device is full.
func (p *port) put(data []byte) bool {
	fs := p.host.w.buffers.frames[:]
	n, err := p.tx.Alloc(fs, len(data))
	must(err)
	if n == 0 {
		return false
	}
	rest := data
	for i := range n {
		rest = rest[copy(fs[i].Data, rest):]
	}
	sent, err := p.tx.Tx(fs[:n])
	must(err)
	if sent < n {
		p.tx.Release(fs[sent:n])
		return false
	}
	return true
}

// capture adds a frame to the capture, with a comment on what happened to it. The direction is unknown
// for a frame that is still on its way from the switch to the host.
func (p *port) capture(dir pcapng.Direction, f frame, note string) {
	p.host.w.trace.write(p.host.w.loop.now, p.captureID, dir, f, note)
}

func (p *port) String() string { return fmt.Sprintf("%s/%s", p.host.name, p.name) }
