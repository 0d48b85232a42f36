// Package iplink makes a link of plain IP packets, such as a TUN or a VPN, look like the Ethernet
// that package hal expects. A driver calls it for each packet:
//
//	ok := e.PutHeader(frame) // for a received packet, with room for the header before it
//
//	if iplink.IsResolution(frame) { // for a frame to send
//		answer := e.Answer(frame) // the host must receive this, unless it is nil
//	}
//
// The package works on every system.
package iplink

import (
	"crypto/rand"
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// Ethernet makes a link of plain IP packets look like Ethernet. It adds headers to received packets, and answers the
// host's ARP requests and neighbor solicitations, for every address.
type Ethernet struct {
	MAC, Peer hal.MAC // made up, for our end and for the other
}

// NewEthernet returns an Ethernet with random addresses. A host derives its link-local address from its MAC address, so
// both ends of a link need different ones.
func NewEthernet() (e Ethernet) {
	rand.Read(e.MAC[1:])
	e.MAC[0] = 2 // locally administered (IEEE Std 802, section 8.4.4)
	e.Peer = e.MAC
	e.Peer[5] ^= 1
	return e
}

const (
	arpLen = 28 // RFC 826, for IPv4 over Ethernet

	solicitation = 135 // ICMPv6 types of RFC 4861, section 4
	advertising  = 136

	// advertisementLen is the length of a neighbor advertisement with its IPv6 header and one option.
	advertisementLen = iphdr.V6Len + 24 + 8
)

// AnswerLen is the length of the longest packet that [Ethernet.Answer] returns, without its Ethernet header.
const AnswerLen = advertisementLen

// Accept reports whether a link of IP packets can carry what is in a frame.
func Accept(frame []byte) (devqueue.Drop, bool) {
	if len(frame) == hal.EthernetHeaderLen {
		return devqueue.TxRunt, false
	}
	switch binary.BigEndian.Uint16(frame[12:]) {
	case iphdr.EtherIPv4, iphdr.EtherIPv6, iphdr.EtherARP:
		return 0, true
	}
	return devqueue.TxRejected, false
}

// PutHeader writes the Ethernet header of a received frame. It returns false if the packet behind it is neither IPv4
// nor IPv6.
func (e *Ethernet) PutHeader(frame []byte) bool {
	to, typ := e.MAC, uint16(iphdr.EtherIPv4)
	switch ip := frame[hal.EthernetHeaderLen:]; {
	case iphdr.IsV4(ip):
		if dst := ip[16:20]; dst[0]&0xf0 == 0xe0 { // RFC 1112, section 6.4
			to = hal.MAC{1, 0, 0x5e, dst[1] & 0x7f, dst[2], dst[3]}
		} else if binary.BigEndian.Uint32(dst) == 0xffffffff {
			to = hal.Broadcast
		}
	case iphdr.IsV6(ip):
		typ = iphdr.EtherIPv6
		if dst := ip[24:40]; dst[0] == 0xff { // RFC 2464, section 7
			to = hal.MAC{0x33, 0x33, dst[12], dst[13], dst[14], dst[15]}
		}
	default:
		return false
	}
	copy(frame, to[:])
	copy(frame[6:], e.Peer[:])
	binary.BigEndian.PutUint16(frame[12:], typ)
	return true
}

// IsResolution reports whether a frame is about link addresses: ARP, or a neighbor solicitation or advertisement. Such
// frames do not leave the device.
func IsResolution(frame []byte) bool {
	switch binary.BigEndian.Uint16(frame[12:]) {
	case iphdr.EtherARP:
		return true
	case iphdr.EtherIPv6:
		ip := iphdr.V6(frame[hal.EthernetHeaderLen:])
		return len(ip) >= iphdr.V6Len+24 && ip.NextHeader() == iphdr.ICMPv6 &&
			(ip[iphdr.V6Len] == solicitation || ip[iphdr.V6Len] == advertising)
	}
	return false
}

// Answer returns the response to a frame for which [IsResolution] is true. It returns nil if the
// frame needs none: the host also probes whether its own address is free, and announces it.
func (e *Ethernet) Answer(frame []byte) []byte {
	request := frame[hal.EthernetHeaderLen:]
	put, isQuestion := e.putAdvertisement, isSolicitation
	if binary.BigEndian.Uint16(frame[12:]) == iphdr.EtherARP {
		put, isQuestion = e.putReply, isRequest
	}
	if !isQuestion(request) {
		return nil
	}
	reply := make([]byte, hal.EthernetHeaderLen+AnswerLen)
	copy(reply, e.MAC[:])
	copy(reply[6:], e.Peer[:])
	copy(reply[12:14], frame[12:])
	return reply[:hal.EthernetHeaderLen+put(reply[hal.EthernetHeaderLen:], request)]
}

// isRequest reports whether an ARP packet asks for the address of another host. A probe has no sender (RFC 5227, section
// 1.1), and an announcement asks for the sender itself.
func isRequest(p []byte) bool {
	if len(p) < arpLen {
		return false
	}
	sender, target := [4]byte(p[14:18]), [4]byte(p[24:28])
	return binary.BigEndian.Uint16(p[6:]) == 1 && sender != [4]byte{} && sender != target
}

// putReply writes the reply to an ARP request and returns its length.
func (e *Ethernet) putReply(reply, request []byte) int {
	copy(reply, request[:6])
	binary.BigEndian.PutUint16(reply[6:], 2)
	copy(reply[8:], e.Peer[:])
	copy(reply[14:18], request[24:28])
	copy(reply[18:28], request[8:18])
	return arpLen
}

// isSolicitation reports whether a packet asks for the address of another host. Duplicate address detection has the
// unspecified source address (RFC 4862, section 5.4.2).
func isSolicitation(p []byte) bool {
	return p[iphdr.V6Len] == solicitation && !iphdr.V6(p).Src().IsUnspecified()
}

// putAdvertisement writes the answer to a neighbor solicitation (RFC 4861, section 4.4) and returns its length.
func (e *Ethernet) putAdvertisement(reply, request []byte) int {
	reply = reply[:advertisementLen]
	target := request[iphdr.V6Len+8 : iphdr.V6Len+24]
	reply[0], reply[5], reply[6], reply[7] = 0x60, advertisementLen-iphdr.V6Len, iphdr.ICMPv6, 255
	copy(reply[8:], target)
	copy(reply[24:], request[8:24])
	icmp := reply[iphdr.V6Len:]
	icmp[0], icmp[4] = advertising, 0x60 // solicited, override
	copy(icmp[8:], target)
	icmp[24], icmp[25] = 2, 1 // the target's link address, in units of 8 bytes
	copy(icmp[26:], e.Peer[:])
	var sum offload.Sum
	sum.Add(reply[8:40])
	sum.AddUint16(advertisementLen - iphdr.V6Len)
	sum.AddUint16(iphdr.ICMPv6)
	sum.Add(icmp)
	binary.BigEndian.PutUint16(icmp[2:], ^sum.Fold())
	return advertisementLen
}
