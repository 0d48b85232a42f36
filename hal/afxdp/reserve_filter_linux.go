package afxdp

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// dropHostPackets gives the socket of a reservation a filter. It drops the unicast packets that arrive at an
// interface for an address, because the host has a copy of those that have missed the XDP program. Packets
// from this machine have the index of the loopback interface, and still reach the socket.
func dropHostPackets(fd, index int, addr netip.Addr) error {
	// The special offsets of classic BPF, from linux/filter.h.
	const (
		atEtherType  = 1<<32 - 0x1000 + 0 // SKF_AD_PROTOCOL
		atPacketType = 1<<32 - 0x1000 + 4 // SKF_AD_PKTTYPE
		atInterface  = 1<<32 - 0x1000 + 8 // SKF_AD_IFINDEX
		atIPHeader   = 1<<32 - 0x100000   // SKF_NET_OFF
	)
	etherType, atDestination := uint32(unix.ETH_P_IPV6), uint32(atIPHeader+24)
	if addr.Is4() {
		etherType, atDestination = unix.ETH_P_IP, atIPHeader+16
	}
	type word struct{ offset, value uint32 }
	words := []word{{atInterface, uint32(index)}, {atPacketType, unix.PACKET_HOST}, {atEtherType, etherType}}
	for rest := addr.AsSlice(); len(rest) > 0; rest = rest[4:] {
		words = append(words, word{atDestination, binary.BigEndian.Uint32(rest)})
		atDestination += 4
	}

	var program []unix.SockFilter
	for i, w := range words {
		toKeep := 2*(len(words)-i) - 1
		program = append(program,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: w.offset},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: w.value, Jf: uint8(toKeep)},
		)
	}
	const drop, keep = 0, 1<<32 - 1
	program = append(program,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: drop},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: keep},
	)
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}
