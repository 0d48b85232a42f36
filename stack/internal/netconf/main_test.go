package netconf

import (
	"errors"
	"flag"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"go.uber.org/goleak"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "48") // the tests with the kernel wait more than they compute
	goleak.VerifyTestMain(m)
}

// A rig is a Manager on a gVisor stack, with a bridge to a wire in memory and a virtual clock. The rig plays the core, and
// the test plays the other hosts on the wire.
type rig struct {
	*Manager
	t   *testing.T
	now time.Time
	br  *bridge.Bridge
	rx  hal.RxQueue // the far end of the wire
	tx  hal.TxQueue
	// stations are called with each frame that the Manager sends.
	stations []func(frame []byte)

	dirty bool
	lost  []netip.Addr
	moves int
	state *State
}

// nic is the ID of a rig's interface.
const nic = gv.Loopback + 1

func (r *rig) Dirty()                       { r.dirty = true }
func (r *rig) Wake()                        { r.dirty = true }
func (r *rig) DropRoutes()                  {}
func (r *rig) AddressLost(a netip.Addr)     { r.lost = append(r.lost, a) }
func (r *rig) NeighborChanged(bool)         {}
func (r *rig) Moved(tcpip.NICID, time.Time) { r.moves++ }
func (r *rig) Share(s *State)               { r.state = s }

// newRig starts a Manager with the interface eth0.
func newRig(t *testing.T, cfg Config, i Interface) *rig {
	t.Helper()
	near, far, err := loopback.Pair(loopback.Config{NoGSO: true})
	must(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	r := &rig{t: t, now: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)}
	r.rx, r.tx, err = far.Queue(0)
	must(t, err)
	r.br, err = bridge.New(near, bridge.Options{})
	must(t, err)

	i.Name, i.Device, i.MTU = "eth0", near, near.Info().MTU
	cfg.Name, cfg.Interfaces, cfg.Simulated = "host", []Interface{i}, true
	cfg.Log, cfg.IP = slog.New(slog.DiscardHandler), new(iplayer.Wrapper)
	cfg.Clock = timers.New(timers.Config{Now: func() time.Time { return r.now }})
	r.Manager, err = New(cfg, r)
	must(t, err)
	opts := stack.Options{TransportProtocols: []stack.TransportProtocolFactory{udp.NewProtocol}, Clock: cfg.Clock.ForStack(), HandleLocal: true}
	r.Protocols(&opts)
	st := stack.New(opts)
	t.Cleanup(func() { r.Close(); st.Destroy(); r.br.Discard() })
	must(t, r.Start(st, []Link{{Bridge: r.br}}))
	r.Apply()
	return r
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// turn does what a core's turn does, and passes the sent frames to the stations. It reports whether there may be more work.
func (r *rig) turn() (busy bool) {
	r.Poll(r.clock.Nanos())
	busy, err := r.br.Receive(64, false)
	must(r.t, err)
	busy = r.clock.Run(256) || busy
	if r.dirty {
		r.dirty = false
		r.Apply()
	}
	r.EndTurn()
	r.SendReports()
	_, err = r.br.Flush()
	must(r.t, err)
	frames := make([]hal.Frame, 64)
	n, err := r.rx.Rx(frames)
	must(r.t, err)
	for _, f := range frames[:n] {
		for _, station := range r.stations {
			station(f.Data)
		}
	}
	r.rx.Release(frames[:n])
	return busy || n > 0
}

// pass advances the clock by d, and runs turns at each timer on the way.
func (r *rig) pass(d time.Duration) {
	for end := r.clock.Nanos() + int64(d); ; r.now = r.clock.Time(min(r.clock.Next(), end)) {
		for r.turn() || r.clock.Next() <= r.clock.Nanos() {
		}
		if r.clock.Nanos() >= end {
			return
		}
	}
}

// send puts a frame from another host on the wire.
func (r *rig) send(from hal.MAC, protocol tcpip.NetworkProtocolNumber, packet []byte) {
	to := hal.MAC([]byte(r.br.LinkAddress()))
	frame := slices.Concat(to[:], from[:], []byte{byte(protocol >> 8), byte(protocol)}, packet)
	var fs [1]hal.Frame
	if n, err := r.tx.Alloc(fs[:], len(frame)); n != 1 {
		r.t.Fatalf("the wire is full: %v", err)
	}
	copy(fs[0].Data, frame)
	_, err := r.tx.Tx(fs[:])
	must(r.t, errors.Join(err, r.tx.Flush()))
}

// onARPRequest calls f with the target of each ARP request. If f returns a MAC address, the owner of that address replies.
func (r *rig) onARPRequest(f func(target netip.Addr) (owner hal.MAC)) {
	r.stations = append(r.stations, func(frame []byte) {
		request := header.ARP(frame[hal.EthernetHeaderLen:])
		if header.Ethernet(frame).Type() != header.ARPProtocolNumber || request.Op() != header.ARPRequest {
			return
		}
		if owner := f(netip.AddrFrom4([4]byte(request.ProtocolAddressTarget()))); owner != (hal.MAC{}) {
			r.send(owner, header.ARPProtocolNumber, slices.Concat(request[:7], []byte{byte(header.ARPReply)},
				owner[:], request.ProtocolAddressTarget(), request.HardwareAddressSender(), request.ProtocolAddressSender()))
		}
	})
}

func prefixes(list ...string) (out []netip.Prefix) {
	for _, s := range list {
		out = append(out, netip.MustParsePrefix(s))
	}
	return out
}
