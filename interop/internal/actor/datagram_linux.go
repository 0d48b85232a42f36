package actor

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"
)

func (k *socket) udp() *net.UDPConn { return k.Closer.(*net.UDPConn) }

// nextDatagram returns n bytes of the pattern. Each datagram of a socket starts one byte further, so
// that its first byte is its number.
func (k *socket) nextDatagram(n int) []byte {
	k.sent++
	return patternAt(k.sent, n)
}

// describeDatagram returns the size and the number of a datagram, of which p holds the first n bytes.
func describeDatagram(p []byte, n int) string {
	switch {
	case n <= 0:
		return strconv.Itoa(n)
	case !bytes.Equal(p[:n], patternAt(int64(p[0]), n)):
		return errWrongBytes.Error()
	}
	return fmt.Sprintf("%d of datagram %d", n, p[0])
}

func (k *socket) writeDatagram(c Call) (string, error) {
	n, err := k.udp().Write(k.nextDatagram(c.N))
	return strconv.Itoa(n), err
}

func (k *socket) writeTo(c Call) (string, error) {
	n, err := k.udp().WriteTo(k.nextDatagram(c.N), must(net.ResolveUDPAddr("udp", c.Address)))
	return strconv.Itoa(n), err
}

func (k *socket) writeMsg(c Call) (string, error) {
	n, _, err := k.udp().WriteMsgUDPAddrPort(k.nextDatagram(c.N), nil, netip.MustParseAddrPort(c.Address))
	return strconv.Itoa(n), err
}

func (k *socket) readDatagram(c Call) (string, error) {
	p := make([]byte, c.N)
	n, err := k.udp().Read(p)
	return describeDatagram(p, n), err
}

func (k *socket) readFrom(c Call) (string, error) {
	p := make([]byte, c.N)
	n, from, err := k.udp().ReadFromUDPAddrPort(p)
	if err != nil {
		return strconv.Itoa(n), err
	}
	return describeDatagram(p, n) + " from " + from.String(), nil
}

func (k *socket) readMsg(c Call) (string, error) {
	p, oob := make([]byte, c.N), make([]byte, 128)
	n, oobn, flags, from, err := k.udp().ReadMsgUDP(p, oob)
	if err != nil {
		return strconv.Itoa(n), err
	}
	text := describeDatagram(p, n) + " from " + addressText(from) + describePacketInfo(oob[:oobn])
	if flags&syscall.MSG_TRUNC != 0 {
		text += " truncated"
	}
	return text, nil
}

// requestPacketInfo makes ReadMsg report the destination and the interface of each datagram.
func requestPacketInfo(conn *net.UDPConn, _ int) error {
	raw := must(conn.SyscallConn())
	if len(conn.LocalAddr().(*net.UDPAddr).IP) == net.IPv4len {
		return setOption(raw, syscall.SOL_IP, syscall.IP_PKTINFO, 1)
	}
	return setOption(raw, syscall.SOL_IPV6, syscall.IPV6_RECVPKTINFO, 1)
}

// describePacketInfo returns the destination and the interface in the control messages of a datagram.
func describePacketInfo(oob []byte) (text string) {
	for _, m := range must(syscall.ParseSocketControlMessage(oob)) {
		var to netip.Addr
		var index []byte
		if m.Header.Level == syscall.SOL_IP { // a struct in_pktinfo
			to, index = netip.AddrFrom4([4]byte(m.Data[8:])), m.Data
		} else { // a struct in6_pktinfo
			to, index = netip.AddrFrom16([16]byte(m.Data)), m.Data[16:]
		}
		text += fmt.Sprintf(" to %v on %s", to, interfaceName(int(binary.NativeEndian.Uint32(index))))
	}
	return text
}

func interfaceName(index int) string {
	i, err := net.InterfaceByIndex(index)
	if err != nil {
		return "no interface"
	}
	return i.Name
}
