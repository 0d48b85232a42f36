package packet

import (
	"encoding/binary"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
)

// filterRules describe the packets that a socket receives.
type filterRules struct {
	macs   []hal.MAC    // our MAC addresses
	steer  bool         // only the traffic of addrs, any4 and dhcp is ours
	addrs  []netip.Addr // unicast addresses and groups
	any4   bool         // there is an IPv4 address or a DHCP client: receive ARP and broadcasts
	dhcp   bool         // a DHCP client waits for answers
	ignore bool         // receive nothing for now

	// manyGroups are the joined groups if there are more than maxGroups. They are then not in addrs.
	manyGroups []netip.Addr

	// shared is not nil if the host shares the kernel's addresses. Only macs applies beside it.
	shared *sharedRules
}

// An instruction is one of the kernel's classic packet filter
// (Documentation/networking/filter.rst); the layout is struct sock_filter.
type instruction struct {
	code   uint16
	jt, jf uint8
	k      uint32
}

// The instructions used here: load a word, half or byte of the packet into A; load
// the length of the IPv4 header at k into X; load at X+k; A and k; jump by k; jump
// by jt or jf if A is k, or has a bit of it; return how much of the packet to keep.
const (
	ldW  = 0x20
	ldH  = 0x28
	ldB  = 0x30
	ldxM = 0xb1
	ldHX = 0x48
	and  = 0x54
	ja   = 0x05
	jeq  = 0x15
	jset = 0x45
	ret  = 0x06
)

// Those that the fanout program adds: load a word at X+k; load the scratch word k into A, or into X;
// store A there; A xor X; A times k; shift A right by k; return A.
const (
	ldWX = 0x40
	ldS  = 0x60
	ldxS = 0x61
	st   = 0x02
	xorX = 0xac
	mul  = 0x24
	rsh  = 0x74
	retA = 0x16
)

// Those that the filter of shared addresses adds: load k into A, or into X; load a byte at X+k;
// copy A to X, and X to A; A plus k; A plus X; shift A left by k; jump if A is greater than k.
const (
	ldK  = 0x00
	ldxK = 0x01
	ldBX = 0x50
	tax  = 0x07
	txa  = 0x87
	addK = 0x04
	addX = 0x0c
	lsh  = 0x64
	jgt  = 0x25
)

// Offsets at which a program loads a packet's EtherType, type and VLAN tag (SKF_AD_OFF with
// SKF_AD_PROTOCOL, SKF_AD_PKTTYPE and SKF_AD_VLAN_TAG), and the type of outgoing packets.
const (
	atPacketProtocol = 0xfffff000
	atPacketType     = 0xfffff000 + 4
	atVLANTag        = 0xfffff000 + 44
	outgoing         = 4
)

// Offsets in an Ethernet frame, and values of the fields there.
const (
	atEtherType = 12
	atIPv4      = 14
	atFragment  = atIPv4 + 6
	atProtocol  = atIPv4 + 9
	atIPv4Dst   = atIPv4 + 16
	atIPv6Dst   = 14 + 24

	typeIPv4 = 0x0800
	typeARP  = 0x0806
	typeIPv6 = 0x86dd

	protoTCP   = 6
	protoUDP   = 17
	portClient = 68 // of DHCP
)

// ldLen loads the length of the packet into A.
const ldLen = 0x80

const keepAll = 0xffffffff

// maxAddrs limits the filter's length: an address takes 9 instructions, and the kernel allows
// 4096. With more addresses the filter passes all packets to our MAC addresses.
const maxAddrs = 400

// maxGroups is how many joined groups the filter lists. With more groups it passes all multicast that the
// NIC receives, so that neither a packet nor a join takes longer with every group.
const maxGroups = 64

// maxMACs is how many MAC addresses the filter can have.
const maxMACs = 64

// A program is built from front to back. A comparison only jumps over the few instructions after
// it, because its distance has 8 bits.
type program []instruction

func (p *program) add(code uint16, k uint32) { *p = append(*p, instruction{code: code, k: k}) }

// jump adds a jump. Its target is set later, by target.
func (p *program) jump() (at int) {
	p.add(ja, 0)
	return len(*p) - 1
}

// branch adds a comparison with k that jumps if it holds. Its target is set later, by target.
func (p *program) branch(code uint16, k uint32) (at int) {
	*p = append(*p, instruction{code: code, k: k, jt: unresolved})
	return len(*p) - 1
}

// branchUnless is like branch, but jumps unless A is k.
func (p *program) branchUnless(k uint32) (at int) {
	p.skipUnless(k, unresolved)
	return len(*p) - 1
}

// branchIfAny adds a branch for each value, which is taken if A has that value.
func (p *program) branchIfAny(values []uint32) (branches []int) {
	for _, k := range values {
		branches = append(branches, p.branch(jeq, k))
	}
	return branches
}

// unresolved marks the side of a branch that target has to set.
const unresolved = 0xff

// target makes the jumps and branches at these indexes lead to the end of the program so far.
func (p program) target(jumps ...int) {
	for _, at := range jumps {
		distance := len(p) - at - 1
		switch {
		case p[at].code == ja:
			p[at].k = uint32(distance)
		case distance >= unresolved:
			panic("packet: a branch of the filter is too long")
		case p[at].jt == unresolved:
			p[at].jt = uint8(distance)
		default:
			p[at].jf = uint8(distance)
		}
	}
}

// skipUnless skips the next instructions, skip of them, unless A is k.
func (p *program) skipUnless(k uint32, skip uint8) {
	*p = append(*p, instruction{code: jeq, k: k, jf: skip})
}

// keepIf ends the program and keeps the packet if A is k.
func (p *program) keepIf(k uint32) {
	p.skipUnless(k, 1)
	p.add(ret, keepAll)
}

// dropLongSCTP drops the SCTP packets that may be GSO packets. A virtio-net header cannot describe those. Most
// kernels then leave the packet's slot of a TPACKET_V2 ring claimed, and drop all later packets (tpacket_rcv).
func (p *program) dropLongSCTP() {
	const protoSCTP, longestFrame = 132, 1514
	p.add(ldLen, 0)
	isLong := p.branch(jgt, longestFrame)
	others := []int{p.jump()}
	p.target(isLong)
	p.add(ldH, atEtherType)
	is6 := p.branch(jeq, typeIPv6)
	others = append(others, p.branchUnless(typeIPv4))
	p.add(ldB, atProtocol)
	loaded := p.jump()
	p.target(is6)
	p.add(ldB, atNextHeader)
	p.target(loaded)
	others = append(others, p.branchUnless(protoSCTP))
	p.add(ret, 0)
	p.target(others...)
}

// compile returns the program for the rules. It keeps packets that may be for us, such as all
// broadcasts of IPv4, because an unneeded packet costs little and a lost one cannot be received
// again. A load beyond the end of a packet ends the program and drops the packet.
func (r filterRules) compile() []instruction {
	var p program
	if r.ignore {
		p.add(ret, 0)
		return p
	}
	p.add(ldB, atPacketType)
	p.skipUnless(outgoing, 1)
	p.add(ret, 0)
	// The kernel has removed the tag from the packet. A tag with only a priority belongs to no VLAN.
	p.add(ldW, atVLANTag)
	p.add(and, 0xfff)
	p = append(p, instruction{code: jeq, jt: 1})
	p.add(ret, 0)
	p.matchMACs(r.macs)
	if r.shared != nil {
		p.add(ldH, atEtherType)
		r.shared.compile(&p)
		return p
	}
	p.dropLongSCTP()
	if !r.steer || len(r.addrs) > maxAddrs {
		p.add(ret, keepAll)
		return p
	}
	p.add(ldH, atEtherType)
	p.skipUnless(typeIPv4, 1)
	four := p.jump()
	p.skipUnless(typeIPv6, 1)
	six := p.jump()
	if r.any4 {
		// All of ARP, not only requests for our addresses, because announcements of
		// other stations matter too. There are never many.
		p.keepIf(typeARP)
	}
	p.add(ret, 0)
	p.target(four)
	p.ipv4(r)
	p.target(six)
	p.ipv6(r)
	return p
}

// matchMACs drops packets to other stations than groups and our MAC addresses.
func (p *program) matchMACs(macs []hal.MAC) {
	var found []int
	p.add(ldB, 0)
	*p = append(*p, instruction{code: jset, k: 1, jf: 1})
	found = append(found, p.jump())
	for _, m := range macs {
		p.add(ldW, 0)
		p.skipUnless(binary.BigEndian.Uint32(m[:]), 3)
		p.add(ldH, 4)
		p.skipUnless(uint32(binary.BigEndian.Uint16(m[4:])), 1)
		found = append(found, p.jump())
	}
	p.add(ret, 0)
	p.target(found...)
}

// ipv4 ends the program for IPv4. It keeps packets to our addresses and groups; all link-layer
// broadcasts, since the subnet's broadcast address is not known here; and packets to the port of
// DHCP clients, except later fragments, which have no ports.
func (p *program) ipv4(r filterRules) {
	if r.dhcp {
		p.add(ldB, atProtocol)
		p.skipUnless(protoUDP, 6)
		p.add(ldH, atFragment)
		*p = append(*p, instruction{code: jset, k: 0x1fff, jt: 4})
		p.add(ldxM, atIPv4)
		p.add(ldHX, atIPv4+2)
		p.keepIf(portClient)
	}
	if r.any4 {
		p.add(ldW, 0)
		p.keepIf(0xffffffff)
	}
	p.add(ldW, atIPv4Dst)
	for _, a := range r.addrs {
		if a.Is4() {
			b := a.As4()
			p.keepIf(binary.BigEndian.Uint32(b[:]))
		}
	}
	if r.manyGroups != nil {
		p.add(and, 0xf0000000)
		p.keepIf(0xe0000000) // 224.0.0.0/4
	}
	p.add(ret, 0)
}

func (p *program) ipv6(r filterRules) {
	if r.manyGroups != nil {
		p.add(ldB, atIPv6Dst)
		p.keepIf(0xff) // ff00::/8
	}
	for _, a := range r.addrs {
		if !a.Is6() {
			continue
		}
		b := a.As16()
		for i := range 4 {
			p.add(ldW, uint32(atIPv6Dst+4*i))
			p.skipUnless(binary.BigEndian.Uint32(b[4*i:]), uint8(7-2*i))
		}
		p.add(ret, keepAll)
	}
	p.add(ret, 0)
}
