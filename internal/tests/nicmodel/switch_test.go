//go:build dpdk && cgo && linux

package nicmodel

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// EtherTypes, and the states of LACP (IEEE 802.1AX, section 6.4.2.3).
const (
	typeARP  = 0x0806
	typeLACP = 0x8809
	typeTest = 0x88b5

	lacpAgreed       = 0x3f // active, with the short timeout, in sync, collecting and distributing
	lacpDistributing = 0x20
)

// A modelSwitch joins the members of a bond, which are the TAPs m0 and m1, with the kernel's TAP
// wire. It sends to the member that has sent last, and agrees to LACP.
type modelSwitch struct {
	members [2]*os.File
	wire    *os.File

	mu       sync.Mutex
	last     int
	isPulled [2]bool
	seen     [2]memberFrames
}

// memberFrames is what a member has sent.
type memberFrames struct {
	lacp, announcements int
	lacpState           byte
	tests               []byte // the first byte of each test frame
}

func startSwitch(t *testing.T) *modelSwitch {
	s := &modelSwitch{wire: openTAP(t, "wire"), members: [2]*os.File{openSocket(t, "m0"), openSocket(t, "m1")}}
	// The kernel is at the far end of the members too, but must not respond there.
	ip(t, "link set m0 arp off", "link set m1 arp off", "address add 10.77.0.1/24 dev wire", "link set wire up")
	go forEachFrame(s.wire, func(frame []byte) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.members[s.last].Write(frame) // it fails if the cable is out
	})
	for i, member := range s.members {
		go forEachFrame(member, func(frame []byte) { s.receive(i, frame) })
	}
	return s
}

func (s *modelSwitch) receive(member int, frame []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isPulled[member] {
		return
	}
	seen := &s.seen[member]
	switch binary.BigEndian.Uint16(frame[12:]) {
	case typeLACP:
		seen.lacp++
		seen.lacpState = frame[32]
		s.members[member].Write(lacpReply(member, frame))
		return
	case typeTest:
		seen.tests = append(seen.tests, frame[14])
		return
	case typeARP:
		if bytes.Equal(frame[28:32], frame[38:42]) {
			seen.announcements++
		}
	}
	s.last = member
	s.wire.Write(frame)
}

// setCable turns the carrier of a member "on" or "off". A TAP without a carrier still sends.
func (s *modelSwitch) setCable(t *testing.T, member int, state string) {
	s.mu.Lock()
	s.isPulled[member] = state == "off"
	s.mu.Unlock()
	ip(t, fmt.Sprintf("link set m%d carrier %s", member, state))
}

func (s *modelSwitch) sentBy(member int) memberFrames {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen[member]
}

// lacpReply returns an LACPDU that names the sender of request as the partner.
func lacpReply(member int, request []byte) []byte {
	system := []byte{2, 0, 0, 0, 0, 9}
	actor := slices.Concat([]byte{1, 20, 0, 1}, system, []byte{0, 1, 0, 1, 0, byte(member + 1), lacpAgreed, 0, 0, 0})
	partner := slices.Concat([]byte{2, 20}, request[18:36])
	return slices.Concat(request[:6], system, request[12:16], actor, partner, []byte{3, 16}, make([]byte, 66))
}

func forEachFrame(f *os.File, use func([]byte)) {
	frame := make([]byte, 2048)
	for n, err := f.Read(frame); err == nil; n, err = f.Read(frame) {
		use(frame[:n])
	}
}

func openTAP(t *testing.T, name string) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	must(t, err)
	request, err := unix.NewIfreq(name)
	must(t, err)
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	must(t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	return os.NewFile(uintptr(fd), name)
}

func openSocket(t *testing.T, name string) *os.File {
	link, err := net.InterfaceByName(name)
	must(t, err)
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	must(t, unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	everything := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
	must(t, unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: everything, Ifindex: link.Index}))
	return os.NewFile(uintptr(fd), name)
}
