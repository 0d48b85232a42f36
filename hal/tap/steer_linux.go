package tap

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
)

// multiplier is 2^32 divided by the golden ratio (Knuth's multiplicative hash).
const multiplier = 0x9e3779b1

// QueueOf implements [hal.Spreader]. It computes what steeringProgram does.
func (d *device) QueueOf(src, dst netip.AddrPort) int {
	if d.steered == 0 {
		return -1
	}
	h := uint32(src.Port())<<16 | uint32(dst.Port())
	h = h * multiplier >> 16 // its low bits depend only on the low bits of the ports, and Linux dials from even ones
	h = h * multiplier >> 16
	return int(h) % d.steered
}

// An instruction is one of eBPF (RFC 9669). Package cilium/ebpf would add megabytes to every program with this driver.
type instruction struct {
	code, registers uint8
	offset          int16
	value           uint32
}

// steeringProgram returns a hash of the ports for a TCP segment, and 0 for other frames. Fragments, IPv4 options and
// extension headers count as others. The kernel takes the result modulo the number of queues.
func steeringProgram() []instruction {
	const (
		load           = unix.BPF_LD | unix.BPF_ABS // from the frame into register 0; behind its end the program returns 0
		unless, ifBits = unix.BPF_JMP | unix.BPF_JNE, unix.BPF_JMP | unix.BPF_JSET
		mul, shift     = unix.BPF_ALU | unix.BPF_MUL, unix.BPF_ALU | unix.BPF_RSH
		move, exit     = unix.BPF_ALU64 | unix.BPF_MOV, unix.BPF_JMP | unix.BPF_EXIT

		ipv4, hash, other = 7, 15, 20 // targets of jumps
	)
	p := []instruction{
		{move | unix.BPF_X, 0x16, 0, 0}, // loads need the context in register 6; a big-endian kernel refuses this form
		{load | unix.BPF_H, 0, 0, 12}, {unless, 0, ipv4, unix.ETH_P_IPV6},
		{load | unix.BPF_B, 0, 0, 20}, {unless, 0, other, unix.IPPROTO_TCP},
		{load | unix.BPF_W, 0, 0, 54}, {unix.BPF_JMP | unix.BPF_JA, 0, hash, 0},
		ipv4: {unless, 0, other, unix.ETH_P_IP},
		{load | unix.BPF_B, 0, 0, 23}, {unless, 0, other, unix.IPPROTO_TCP},
		{load | unix.BPF_B, 0, 0, 14}, {unless, 0, other, 0x45}, // a header of 20 bytes
		{load | unix.BPF_H, 0, 0, 20}, {ifBits, 0, other, 0x3fff}, // more fragments, or an offset
		{load | unix.BPF_W, 0, 0, 34},
		hash: {mul, 0, 0, multiplier}, {shift, 0, 0, 16}, {mul, 0, 0, multiplier}, {shift, 0, 0, 16}, {code: exit},
		other: {code: move}, {code: exit},
	}
	for i := range p {
		if p[i].offset != 0 {
			p[i].offset -= int16(i + 1) // jumps are relative
		}
	}
	return p
}

// steer attaches the steering program if it is wanted, and returns a function that detaches it, or nil.
// If it fails, the device works without the program, and has a warning.
func (d *device) steer(a tuntap.Attached, isWanted bool) (undo func()) {
	if a.Shared || len(a.FDs) == 1 {
		return nil // a program would also steer the packets of other processes' queues
	}
	// This fails only on kernels that have no steering programs.
	detach := func() { _ = unix.IoctlSetPointerInt(a.FDs[0], unix.TUNSETSTEERINGEBPF, -1) }
	if !isWanted {
		detach() // a process that was killed may have left its program
		return nil
	}
	program, err := loadSocketFilter(steeringProgram())
	if err == nil {
		defer unix.Close(program)
		err = unix.IoctlSetPointerInt(a.FDs[0], unix.TUNSETSTEERINGEBPF, program)
	}
	if err != nil {
		d.warning = steeringFailed(a.Name, err)
		return nil
	}
	d.steered = len(a.FDs)
	return detach
}

// steeringFailed returns the warning for an interface that cannot get the steering program.
func steeringFailed(name string, err error) string {
	return reorderWarning(name, fmt.Sprintf("the steering program cannot be loaded (%v)", err), "give the process CAP_BPF")
}

// reorderWarning returns the warning for an interface with several queues and no steering program.
//
// The kernel then delivers a conversation to a queue that it chooses by a hash, until we respond
// through another queue. From then on it delivers to that queue, so later datagrams overtake those
// that still wait in the first queue.
func reorderWarning(name, cause, remedy string) string {
	return fmt.Sprintf("with several queues, interface %s may reorder the first datagrams of a conversation, because %s: "+
		"%s, use one queue, or set steer=off to accept this", name, cause, remedy)
}
