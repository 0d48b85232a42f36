package stacktest

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
)

// A Movable is a fake neighbor whose MAC address can change. It has the addresses Movable4 and
// Movable6, and replies to ARP and neighbor discovery.
type Movable struct {
	MAC  hal.MAC
	Sent []hal.MAC // the destination of each datagram that the host has sent

	link Link
}

// NewMovable attaches a neighbor.
func NewMovable(link Link, mac hal.MAC) *Movable {
	m := &Movable{MAC: mac, link: link}
	link.Attach(m.receive)
	return m
}

func (m *Movable) receive(p []byte) {
	to, ethertype := hal.MAC(p[:6]), int(p[12])<<8|int(p[13])
	switch {
	case ethertype == 0x0806 && p[21] == 1 && [4]byte(p[38:42]) == Movable4.As4() && (to == hal.Broadcast || to == m.MAC):
		m.link.Send(Ether(m.link.HostMAC, m.MAC, 0x0806, ARP(2, m.MAC, Movable4, m.link.HostMAC, Host4)))
	case ethertype == 0x86dd && p[20] == 58 && p[54] == 135 && netip.AddrFrom16([16]byte(p[62:78])) == Movable6 && (to.IsMulticast() || to == m.MAC):
		m.link.Send(m.Advertisement(m.link.HostMAC, Host6, 0x60))
	case ethertype == 0x0800 && p[23] == 17, ethertype == 0x86dd && p[20] == 17:
		m.Sent = append(m.Sent, to)
	}
}

// Advertisement returns a neighbor advertisement with flags: 0x40 solicited, 0x20 override.
func (m *Movable) Advertisement(station hal.MAC, to netip.Addr, flags byte) []byte {
	body := append([]byte{136, 0, 0, 0, flags, 0, 0, 0}, Movable6.AsSlice()...)
	return Ether(station, m.MAC, 0x86dd, ICMP6(Movable6, to, append(append(body, 2, 1), m.MAC[:]...)))
}
