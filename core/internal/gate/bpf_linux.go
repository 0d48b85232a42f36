package gate

import (
	"slices"

	"golang.org/x/sys/unix"
)

// A program is a program of classic BPF that is being assembled. All its jumps lead forward.
type program []unix.SockFilter

// The instructions that the programs use. A is the accumulator, and X is the index register.
const (
	loadWord      = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	loadHalf      = unix.BPF_LD | unix.BPF_H | unix.BPF_ABS
	loadByte      = unix.BPF_LD | unix.BPF_B | unix.BPF_ABS
	loadWordAtX   = unix.BPF_LD | unix.BPF_W | unix.BPF_IND
	loadHalfAtX   = unix.BPF_LD | unix.BPF_H | unix.BPF_IND
	loadByteAtX   = unix.BPF_LD | unix.BPF_B | unix.BPF_IND
	setA          = unix.BPF_LD | unix.BPF_IMM
	setX          = unix.BPF_LDX | unix.BPF_IMM
	setXToIPv4Len = unix.BPF_LDX | unix.BPF_B | unix.BPF_MSH
	copyAToX      = unix.BPF_MISC | unix.BPF_TAX
	and           = unix.BPF_ALU | unix.BPF_AND | unix.BPF_K
	multiply      = unix.BPF_ALU | unix.BPF_MUL | unix.BPF_K
	addX          = unix.BPF_ALU | unix.BPF_ADD | unix.BPF_X
	jumpAlways    = unix.BPF_JMP | unix.BPF_JA
	jumpIfEqual   = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	jumpIfGreater = unix.BPF_JMP | unix.BPF_JGT | unix.BPF_K
	returnK       = unix.BPF_RET | unix.BPF_K
	returnA       = unix.BPF_RET | unix.BPF_A
)

// The special offsets of classic BPF, from linux/filter.h.
const (
	atEtherType  = 1<<32 - 0x1000 + 0 // SKF_AD_PROTOCOL
	atPacketType = 1<<32 - 0x1000 + 4 // SKF_AD_PKTTYPE
	atInterface  = 1<<32 - 0x1000 + 8 // SKF_AD_IFINDEX
	atIPHeader   = 1<<32 - 0x100000   // SKF_NET_OFF
)

func (p *program) add(code uint16, k uint32) { *p = append(*p, unix.SockFilter{Code: code, K: k}) }

// A jump is the position of an instruction whose target is not known yet.
type jump int

func (p *program) jump() jump {
	p.add(jumpAlways, 0)
	return jump(len(*p) - 1)
}

// land makes the next instruction the target of jumps.
func (p *program) land(jumps ...jump) {
	for _, j := range jumps {
		(*p)[j].K = uint32(len(*p) - int(j) - 1)
	}
}

// jumpIf adds a jump that is taken if A equals value.
func (p *program) jumpIf(value uint32) jump {
	*p = append(*p, unix.SockFilter{Code: jumpIfEqual, K: value, Jf: 1})
	return p.jump()
}

// returnUnless ends the program with a result, unless A equals value.
func (p *program) returnUnless(value, result uint32) {
	*p = append(*p, unix.SockFilter{Code: jumpIfEqual, K: value, Jt: 1})
	p.add(returnK, result)
}

// jumpIfIn adds jumps, one of which is taken if A is one of values. A value takes one instruction, and one
// comparison skips a block of smaller values.
func (p *program) jumpIfIn(values []uint32) (found []jump) {
	const blockLen = 32
	var absent []jump
	for block := range slices.Chunk(slices.Sorted(slices.Values(values)), blockLen) {
		*p = append(*p, unix.SockFilter{Code: jumpIfGreater, K: block[len(block)-1], Jt: uint8(len(block) + 2)})
		for i, value := range block {
			*p = append(*p, unix.SockFilter{Code: jumpIfEqual, K: value, Jt: uint8(len(block) - i)})
		}
		absent = append(absent, p.jump())
		found = append(found, p.jump())
	}
	p.land(absent...)
	return found
}

// returnUnlessIn ends the program with a result, unless A is one of values.
func (p *program) returnUnlessIn(values []uint32, result uint32) {
	found := p.jumpIfIn(values)
	p.add(returnK, result)
	p.land(found...)
}

// returnIfIn ends the program with a result if A is one of values.
func (p *program) returnIfIn(values []uint32, result uint32) {
	found := p.jumpIfIn(values)
	absent := p.jump()
	p.land(found...)
	p.add(returnK, result)
	p.land(absent)
}

// loadProtocol puts the protocol of an IP packet into A, and the offset of its next header into X. ip is the
// offset of the IP header. It ends the program with the result other for all other packets.
func (p *program) loadProtocol(ip, other uint32) {
	p.add(loadWord, atEtherType)
	is6 := p.jumpIf(unix.ETH_P_IPV6)
	p.returnUnless(unix.ETH_P_IP, other)
	p.add(setXToIPv4Len, ip)
	p.add(loadByte, ip+ipv4Protocol)
	done := p.jump()
	p.land(is6)
	p.add(setX, ipv6Len)
	p.add(loadByte, ip+ipv6NextHeader)
	p.land(done)
}

// loadFlags puts the flags SYN, ACK, RST and FIN of a TCP header into A. The header is at the offset ip+X.
func (p *program) loadFlags(ip uint32) {
	p.add(loadByteAtX, ip+tcpFlags)
	p.add(and, controlFlags)
}

// attach gives the program to a socket. option is SO_ATTACH_FILTER or SO_ATTACH_REUSEPORT_CBPF.
func (p program) attach(fd, option int) error {
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, option, &unix.SockFprog{Len: uint16(len(p)), Filter: &p[0]})
}

// dropAll is a socket filter that drops every packet.
func dropAll() program { return program{{Code: returnK}} }
