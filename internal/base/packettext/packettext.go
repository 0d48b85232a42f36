// Package packettext writes a packet as text, for the log of a device, `ringtail dump`, and the decision lists and
// reports of a simulation. Packet scripts share only [Flags]: they print packets in their own language, with
// wildcards and the script's sequence numbers, so that a line can be pasted into a script.
//
// Note: a replay compares the line of a frame with the one in a stored decision list, and programs
// read the fields of the log. So neither may change.
package packettext

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

const etherARP, arpLen = 0x0806, 28 // for IPv4 over Ethernet (RFC 826)

var protoNames = map[uint8]string{1: "icmp", 6: "tcp", 17: "udp", 58: "icmp6"}

// Describe returns the packet that begins in an Ethernet frame as a line, and as keys and values for
// package slog. The frame may be malformed.
func Describe(frame []byte) (line string, fields []any) {
	h, err := offload.Parse(frame)
	proto := cmp.Or(protoNames[h.Proto], fmt.Sprintf("ip %d", h.Proto))
	size := h.Total - h.Payload
	line, fields = fmt.Sprintf("protocol %d %v > %v", h.Proto, h.Src, h.Dst), []any{"proto", proto, "src", h.Src, "dst", h.Dst}
	switch {
	case len(frame) < hal.EthernetHeaderLen:
		line, fields = "type 0000", nil
	case h.EtherType == etherARP && len(frame) >= h.L3+arpLen:
		arp, op := frame[h.L3:], "reply"
		if arp[7] == 1 {
			op = "request"
		}
		line, fields = "ARP "+op, []any{"proto", "arp", "op", op,
			"src", netip.AddrFrom4([4]byte(arp[14:])), "dst", netip.AddrFrom4([4]byte(arp[24:])), "mac", hal.MAC(arp[8:])}
	case h.Version == 0:
		line, fields = fmt.Sprintf("type %04x", h.EtherType), []any{"proto", fmt.Sprintf("ethertype 0x%04x", h.EtherType)}
	case h.Fragment:
		line, fields = fmt.Sprintf("fragment %v > %v", h.Src, h.Dst), append(fields, "fragment", true)
	case err != nil || h.Payload == h.L4: // no header of a known transport
	case proto == "tcp" || proto == "udp":
		line = fmt.Sprintf("%s %v:%d > %v:%d", strings.ToUpper(proto), h.Src, h.SrcPort, h.Dst, h.DstPort)
		fields = []any{"proto", proto, "src", netip.AddrPortFrom(h.Src, h.SrcPort), "dst", netip.AddrPortFrom(h.Dst, h.DstPort)}
		if proto == "tcp" {
			seq, ack := binary.BigEndian.Uint32(frame[h.L4+4:]), binary.BigEndian.Uint32(frame[h.L4+8:])
			line += fmt.Sprintf(" %s seq %d ack %d", Flags(h.TCPFlags, "FSRPAUEC"), seq, ack)
			fields = append(fields, "flags", cmp.Or(Flags(h.TCPFlags, "FSRP.UEW"), "none"), "seq", seq, "ack", ack)
		}
		payload := frame[h.Payload:min(h.Payload+max(size, 0), len(frame))]
		line, fields = fmt.Sprintf("%s len %d%s", line, size, leadingText(payload)), append(fields, "len", size)
	default:
		fields = append(fields, "type", int(h.ICMPType), "code", int(frame[h.L4+1]), "len", size)
	}
	if err != nil {
		fields = append(fields, "malformed", err.Error())
	}
	return line, fields
}

// Flags returns the letter of each flag of TCP that is set. The letters begin with that of FIN, bit 0.
func Flags(flags uint8, letters string) (text string) {
	for i, letter := range letters {
		if flags>>i&1 != 0 {
			text += string(letter)
		}
	}
	return text
}

// leadingText returns a space and the quoted text with which a payload begins, or "" if that is no text.
func leadingText(payload []byte) string {
	const most = 32
	end := 0
	for end < min(len(payload), most) && payload[end] >= ' ' && payload[end] <= '~' {
		end++
	}
	if end == 0 || end < min(len(payload), 3) {
		return ""
	}
	return fmt.Sprintf(" %q", payload[:end])
}
