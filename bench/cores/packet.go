package main

import (
	"encoding/binary"
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"github.com/ringtail-net/ringtail/hal"
)

var hostMAC, routerMAC = hal.MAC{2, 0, 0, 0, 0, 2}, hal.MAC{2, 0, 0, 0, 0, 1}

// An ip is an IPv4 address.
type ip uint32

func (a ip) bytes() (b [4]byte) {
	binary.BigEndian.PutUint32(b[:], uint32(a))
	return b
}

func (a ip) addr() netip.Addr { return netip.AddrFrom4(a.bytes()) }

// The kinds of packets. The last two are their protocol numbers.
const arp, tcp, udp = 0, 6, 17

// The flags of TCP.
const fin, syn, rst, psh, ack = 1, 2, 4, 8, 16

// synOptions announce an MSS of 1,460 bytes, and SACK.
const synOptions = "\x02\x04\x05\xb4\x01\x01\x04\x02"

// A packet describes a frame between the host and a peer, in either direction. The host sends only
// requests of ARP, and receives only replies.
type packet struct {
	kind, flags    uint8
	peer           ip
	port, hostPort uint16
	seq, ack       uint32
	size           int // of the payload, whose bytes are arbitrary

	// completes marks a client's first packet after an operation. The queue that receives it counts
	// the operation, because the host may have sent the response through another queue.
	completes bool
}

// decode parses a frame of the host. It reports false if no peer would respond, as for IPv6.
func decode(frame []byte) (p packet, ok bool) {
	body := frame[header.EthernetMinimumSize:]
	switch header.Ethernet(frame).Type() {
	case header.ARPProtocolNumber:
		p.peer = ip(binary.BigEndian.Uint32(header.ARP(body).ProtocolAddressTarget()))
		return p, p.peer == routerIP
	case header.IPv4ProtocolNumber:
		h := header.IPv4(body)
		p.kind, p.peer = h.Protocol(), ip(binary.BigEndian.Uint32(h.DestinationAddressSlice()))
		body = h.Payload()
	}
	switch p.kind {
	case tcp:
		h := header.TCP(body)
		p.port, p.hostPort, p.size = h.DestinationPort(), h.SourcePort(), len(h.Payload())
		p.flags, p.seq, p.ack = uint8(h.Flags()), h.SequenceNumber(), h.AckNumber()
	case udp:
		h := header.UDP(body)
		p.port, p.hostPort, p.size = h.DestinationPort(), h.SourcePort(), len(h.Payload())
	default:
		return p, false
	}
	return p, true
}

func (p *packet) frameSize() int {
	const headers = header.EthernetMinimumSize + header.IPv4MinimumSize
	switch {
	case p.kind == arp:
		return header.EthernetMinimumSize + header.ARPSize
	case p.kind == udp:
		return headers + header.UDPMinimumSize + p.size
	case p.flags&syn != 0:
		return headers + header.TCPMinimumSize + len(synOptions)
	}
	return headers + header.TCPMinimumSize + p.size
}

// encode writes the frame for the host, without a transport checksum. frame has frameSize bytes.
func (p *packet) encode(frame []byte) {
	copy(frame, hostMAC[:])
	copy(frame[6:], routerMAC[:])
	etherType, body := frame[12:], frame[header.EthernetMinimumSize:]
	peer, host := p.peer.bytes(), hostIP.bytes()
	if p.kind == arp {
		binary.BigEndian.PutUint16(etherType, uint16(header.ARPProtocolNumber))
		h := header.ARP(body)
		h.SetIPv4OverEthernet()
		h.SetOp(header.ARPReply)
		copy(h.HardwareAddressSender(), routerMAC[:])
		copy(h.ProtocolAddressSender(), peer[:])
		copy(h.HardwareAddressTarget(), hostMAC[:])
		copy(h.ProtocolAddressTarget(), host[:])
		return
	}
	binary.BigEndian.PutUint16(etherType, uint16(header.IPv4ProtocolNumber))
	h := header.IPv4(body)
	h.Encode(&header.IPv4Fields{TotalLength: uint16(len(h)), TTL: 64, Protocol: p.kind, SrcAddr: tcpip.AddrFrom4(peer), DstAddr: tcpip.AddrFrom4(host)})
	h.SetChecksum(^h.CalculateChecksum())
	body = h.Payload()
	if p.kind == udp {
		header.UDP(body).Encode(&header.UDPFields{SrcPort: p.port, DstPort: p.hostPort, Length: uint16(len(body))})
		return
	}
	header.TCP(body).Encode(&header.TCPFields{SrcPort: p.port, DstPort: p.hostPort, SeqNum: p.seq, AckNum: p.ack,
		DataOffset: uint8(len(body) - p.size), Flags: header.TCPFlags(p.flags), WindowSize: 0xffff})
	if p.flags&syn != 0 {
		copy(body[header.TCPMinimumSize:], synOptions)
	}
}
