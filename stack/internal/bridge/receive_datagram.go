package bridge

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// DatagramReads is the host's fast path for received datagrams: the pending reads.
type DatagramReads interface {
	// Fill copies the payload of a datagram into the pending read of a socket. If no read is
	// pending it returns false, and gVisor gets the datagram. to is an address of the interface
	// that received it.
	Fill(ep stack.TransportEndpoint, from, to tcpip.FullAddress, payload []byte) (filled bool)

	// Owner returns the socket that gets all datagrams for an address, or nil if the caller has to search.
	Owner(to tcpip.FullAddress) stack.TransportEndpoint

	// IsForOtherCore reports whether a socket of another core matches a datagram better than those of this core.
	// The datagram then takes the IP layer, which asks [iplayer.Wrapper].Keeps.
	IsForOtherCore(id stack.TransportEndpointID) bool
}

// SetDatagramReads passes received datagrams to the pending reads of a host, if packets may bypass
// the IP layer: see [Bridge.StartEarlyDemux]. The caller is the goroutine that calls Receive.
func (br *Bridge) SetDatagramReads(r DatagramReads) { br.rx.reads, br.rx.demux.reads = r, r }

// fillDatagramRead copies the current datagram from the device's frame into the pending read of its
// socket. It returns false if no read waits, or if gVisor has to process the packet.
func (br *Bridge) fillDatagramRead(chain []hal.Frame, kind tcpip.PacketType) bool {
	r, h := &br.rx, &br.rx.headers
	if r.reads == nil || h.Proto != uint8(header.UDPProtocolNumber) || len(chain) > 1 || chain[0].Meta.GSO != hal.GSONone ||
		kind != tcpip.PacketHost {
		return false
	}
	id := endpointIDOf(h)
	to := tcpip.FullAddress{NIC: r.demux.nic, Addr: id.LocalAddress, Port: id.LocalPort}
	ep := r.demux.find(h, id, r.reads.Owner(to))
	if ep == nil {
		return false
	}
	from := tcpip.FullAddress{NIC: r.demux.nic, Addr: id.RemoteAddress, Port: id.RemotePort}
	if !r.reads.Fill(ep, from, to, datagramOf(h, chain[0].Data)) {
		return false
	}
	r.demux.count()
	return true
}

// datagramOf returns the payload of a datagram. The IP packet may be longer (RFC 768).
// offload.Parse has checked that it is not shorter.
func datagramOf(h *offload.Headers, packet []byte) []byte {
	return packet[h.Payload : h.L4+int(binary.BigEndian.Uint16(packet[h.L4+4:]))]
}
