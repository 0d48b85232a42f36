package iplayer

import (
	"math"
	"net/netip"
	"reflect"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/unexported"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// checkReassembled reports whether a received packet may go to a transport protocol. It drops and
// counts an IPv4 packet that reassembly has made too long for its length field, because gVisor
// panics when it replies to such an echo request. It also corrects the header's checksum, which an
// ICMP error would quote.
//
// Upstream cause (network/ipv4/ipv4.go): Reassembly limits the length of the payload, and not of the
// packet. It changes the length and fragment fields of the header, but does not update the checksum.
// Proposed fix: Include the first fragment's header in the limit, as upstream does since
// v0.0.0-20261203234649-79e94b173005, and recompute the checksum.
func (d *transportDispatcher) checkReassembled(pkt *stack.PacketBuffer) (ok bool) {
	if pkt.NetworkProtocolNumber != header.IPv4ProtocolNumber || (pkt.RXChecksumValidated && pkt.Size() <= math.MaxUint16) {
		return true
	}
	ip := header.IPv4(pkt.NetworkHeader().Slice())
	if len(ip)+len(pkt.TransportHeader().Slice())+pkt.Data().Size() > math.MaxUint16 {
		d.stack.Stats().IP.MalformedPacketsReceived.Increment()
		return false
	}
	if !pkt.RXChecksumValidated { // the bridge has verified all packets except fragments
		ip.SetChecksum(0)
		ip.SetChecksum(^ip.CalculateChecksum())
	}
	return true
}

// A FragmentID identifies the packet to which a fragment belongs (RFC 791, section 3.2; RFC 8200,
// section 4.5).
type FragmentID struct {
	Source, Destination netip.Addr
	ID                  uint32
	Protocol            uint8 // 0 for IPv6
}

// ForgetFragments makes gVisor drop the fragments that it holds of an IPv4 packet. It does nothing if
// the linked gVisor reassembles in another way than the pinned one. Any goroutine may call it.
func (d *Wrapper) ForgetFragments(id FragmentID) {
	if !d.reassemble.IsValid() {
		return
	}
	// gVisor has no call that drops a packet. But it drops a packet when two fragments overlap, and
	// this fragment overlaps every other. Its length of 65,536 bytes wraps to 0 in gVisor's 16 bits, so
	// its payload is empty. If gVisor holds no other fragment, this one completes an empty packet.
	const first, last, more = uint16(0), uint16(math.MaxUint16), true
	empty := stack.NewPacketBuffer(stack.PacketBufferOptions{})
	defer empty.DecRef()
	key := reflect.ValueOf(reassemblyKey{gv.ExactAddress(id.Source), gv.ExactAddress(id.Destination), id.ID, id.Protocol})
	results := d.reassemble.Call([]reflect.Value{
		key.Convert(d.reassemble.Type().In(0)),
		reflect.ValueOf(first), reflect.ValueOf(last), reflect.ValueOf(more), reflect.ValueOf(id.Protocol), reflect.ValueOf(empty),
	})
	if whole, _ := results[0].Interface().(*stack.PacketBuffer); whole != nil {
		whole.DecRef()
	}
}

// A reassemblyKey has the fields of FragmentID in gVisor's internal package fragmentation.
type reassemblyKey struct {
	Source, Destination tcpip.Address
	ID                  uint32
	Protocol            uint8
}

// reassemblerOf returns the method Process of the reassembler in gVisor's IPv4 protocol. It returns the
// zero Value unless that method has the parameters that ForgetFragments passes.
func reassemblerOf(p stack.NetworkProtocol) reflect.Value {
	field, err := unexported.Value(reflect.ValueOf(p), "fragmentation")
	if err != nil {
		return reflect.Value{}
	}
	process := field.MethodByName("Process")
	want := reflect.TypeFor[func(reassemblyKey, uint16, uint16, bool, uint8, *stack.PacketBuffer)]()
	if !process.IsValid() || process.Type().NumIn() != want.NumIn() || process.Type().NumOut() == 0 {
		return reflect.Value{}
	}
	for k := range want.NumIn() {
		got := process.Type().In(k)
		if isKey := k == 0 && want.In(k).ConvertibleTo(got); !isKey && got != want.In(k) {
			return reflect.Value{}
		}
	}
	return process
}
