package placeholder

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// The special offsets of classic BPF, from linux/filter.h.
const (
	atProtocol   = 1<<32 - 0x1000 + 0 // SKF_AD_PROTOCOL
	atPacketType = 1<<32 - 0x1000 + 4 // SKF_AD_PKTTYPE
	atInterface  = 1<<32 - 0x1000 + 8 // SKF_AD_IFINDEX
	atIPHeader   = 1<<32 - 0x100000   // SKF_NET_OFF

	atIPv4Destination = atIPHeader + 16
	atIPv6Destination = atIPHeader + 24
)

// maxAddrs is the number of addresses that a program compares. It keeps the program within
// net.core.optmem_max, which is 20 KiB on older kernels. With more addresses, the program matches all
// unicast packets of the interface.
const maxAddrs = 16

// A word is a field of a packet, with the value that it must have.
type word struct{ offset, value uint32 }

// program returns a program of classic BPF, whose result is match for the described packets and
// other for all others. Packets from this machine have the index of the loopback interface.
func (p Packets) program(match, other uint32) []unix.SockFilter {
	arrival := []word{{atInterface, uint32(p.Interface)}, {atPacketType, unix.PACKET_HOST}}
	var program []unix.SockFilter
	if len(p.Addrs) > maxAddrs {
		return append(appendRule(program, arrival, match), returns(other))
	}
	for _, addr := range p.Addrs {
		words := append([]word{}, arrival...)
		offset := uint32(atIPv6Destination)
		protocol := uint32(unix.ETH_P_IPV6)
		if addr.Is4() {
			offset = atIPv4Destination
			protocol = unix.ETH_P_IP
		}
		words = append(words, word{atProtocol, protocol})
		for rest := addr.AsSlice(); len(rest) > 0; rest = rest[4:] {
			words = append(words, word{offset, binary.BigEndian.Uint32(rest)})
			offset += 4
		}
		program = appendRule(program, words, match)
	}
	return append(program, returns(other))
}

// appendRule appends instructions that return result if the packet has all the words. Otherwise the
// program continues behind them.
func appendRule(program []unix.SockFilter, words []word, result uint32) []unix.SockFilter {
	for i, w := range words {
		toEnd := 2*(len(words)-i) - 1
		program = append(program,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: w.offset},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: w.value, Jf: uint8(toEnd)},
		)
	}
	return append(program, returns(result))
}

func returns(result uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: result}
}
