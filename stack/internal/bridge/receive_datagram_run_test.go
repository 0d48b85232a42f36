package bridge

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// A recordedReads is a host with a socket on port 7, which records the datagrams that it gets.
type recordedReads struct {
	wrappedStack
	socket      stack.TransportEndpoint
	isConnected bool // then the socket is no Owner
	got         []string
	inRuns      int // the calls of FillNext
}

// newRecordedReads returns a host and a valid frame for its socket, from an even port. The host
// refuses datagrams from odd ports.
func newRecordedReads(t *testing.T, local, peer string) (*recordedReads, []byte) {
	r := &recordedReads{wrappedStack: newWrappedStack(t, local, peer)}
	ep, err := r.st.NewEndpoint(udp.ProtocolNumber, r.route.NetProto(), new(waiter.Queue))
	must(t, err)
	t.Cleanup(ep.Close)
	must(t, ep.Bind(tcpip.FullAddress{Port: 7}))
	r.socket = ep.(stack.TransportEndpoint)
	r.bridge.Attach(discardStack{})
	r.bridge.receiver.demux = earlyDemux{stack: r.st, nic: 1, stats: r.st.Stats().IP}
	r.bridge.SetDatagramReads(r)
	r.bridge.admission.admit = func(h *offload.Headers) string { return []string{"", "odd"}[h.SrcPort%2] }

	sender := newWrappedStack(t, peer, local)
	c := RouteCache{Stack: sender.st, Bridge: func(tcpip.NICID) *Bridge { return sender.bridge }}
	c.Send(&RouteKey{Remote: netip.MustParseAddr(local)}, 98, 7, IPFields{}, [][]byte{[]byte("abc")}, 3)
	frame := sender.frames()[0]
	copy(frame, r.bridge.LinkAddress())
	return r, frame
}

func (r *recordedReads) Fill(_ stack.TransportEndpoint, h *offload.Headers, _ tcpip.NICID, p []byte, size int) bool {
	r.got = append(r.got, fmt.Sprint(*h, p, size))
	return true
}

func (r *recordedReads) FillNext(h *offload.Headers, p []byte) {
	r.inRuns++
	r.Fill(nil, h, 0, p, len(p))
}

func (r *recordedReads) Owner(h *offload.Headers, _ tcpip.NICID) stack.TransportEndpoint {
	if h.DstPort != 7 || r.isConnected {
		return nil
	}
	return r.socket
}

func (*recordedReads) FillGroup(*offload.Headers, tcpip.NICID, []byte, int) bool { return false }
func (*recordedReads) IsForOtherCore(stack.TransportEndpointID) bool             { return false }

// receive returns what the socket gets and what is counted, if the packets arrive together or not.
func (r *recordedReads) receive(frames []hal.Frame, together bool) string {
	r.got = nil
	delivered := r.bridge.receiver.demux.stats.PacketsDelivered
	before := delivered.Value()
	for len(frames) > 0 {
		burst := frames
		if !together {
			burst = frames[:hal.ChainLen(frames)]
		}
		frames = frames[r.bridge.deliver(burst, nil):]
	}
	return fmt.Sprint(r.got, delivered.Value()-before)
}

// variantsOf returns a datagram's frame with each bit flipped, each pair of bytes cleared or set to
// one, and with each length.
func variantsOf(valid []byte) (all [][]byte) {
	add := func(change func(p []byte)) {
		p := slices.Clone(valid)
		change(p)
		all = append(all, p)
		if iphdr.IsV4(valid[hal.EthernetHeaderLen:]) {
			p = slices.Clone(p)
			fixIP(p)
			all = append(all, p)
		}
	}
	for at := range valid {
		for bit := range 8 {
			add(func(p []byte) { p[at] ^= 1 << bit })
		}
		add(func(p []byte) { copy(p[at:], []byte{0, 0}) })
		add(func(p []byte) { copy(p[at:], []byte{0, 1}) })
		all = append(all, valid[:at])
	}
	h, _ := offload.Parse(valid)
	for size := range uint16(16) { // both headers agree on the length
		add(func(p []byte) {
			binary.BigEndian.PutUint16(p[h.L4+4:], size)
			if h.Version == 4 {
				binary.BigEndian.PutUint16(p[h.L3+2:], iphdr.V4Len+size)
			} else {
				binary.BigEndian.PutUint16(p[h.L3+4:], size)
			}
		})
	}
	return all
}

// A datagram has the same fate behind another datagram as in a burst of its own.
func TestRunsEqualSingleDatagrams(t *testing.T) {
	frameOf := func(p []byte) hal.Frame { return hal.NewFrame(p, 0, len(p), 0) }
	for local, peer := range map[string]string{"10.0.0.1": "10.0.0.2", "fd00::1": "fd00::2"} {
		r, p := newRecordedReads(t, local, peer)
		valid := frameOf(p)
		r.receive([]hal.Frame{valid, valid, valid}, true)
		if r.inRuns != 2 {
			t.Errorf("%d of 3 datagrams for %s have continued a run, want 2", r.inRuns, local)
		}
		compare := func(f hal.Frame) {
			t.Helper()
			burst := []hal.Frame{valid, f, valid}
			if got, want := r.receive(burst, true), r.receive(burst, false); got != want {
				t.Fatalf("%x with %+v in a run:\n%s\nalone:\n%s", f.Data, f.Meta, got, want)
			}
		}
		for _, variant := range variantsOf(p) {
			f := frameOf(variant)
			compare(f)
			f.Meta.CsumValid = true
			compare(f)
		}
		chained, gso := valid, valid
		chained.More = true
		compare(chained)
		gso.Meta = hal.Meta{GSO: hal.GSOUDP, GSOSize: 1}
		compare(gso)

		r.isConnected, r.inRuns = true, 0
		compare(valid)
		if r.inRuns > 0 {
			t.Error("a socket that does not own its destination has received a run")
		}
	}
}
