//go:build !js

package gateway

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/ringtail-net/ringtail/api"
)

const (
	leaseTime = time.Hour
	offerTime = time.Minute // for which an offered address is kept for its client
	maxLeases = 4096        // bounds the table, and the search in it

	optionsOffset = 240 // after the header and the magic cookie
	minMessage    = 300 // bytes; clients of BOOTP's time drop shorter ones (RFC 1542)
)

var toAllClients = netip.AddrPortFrom(netip.AddrFrom4([4]byte{255, 255, 255, 255}), dhcpv4.ClientPort)

// A dhcpServer answers the clients of one link (RFC 2131). It keeps its leases in memory only. After a restart it
// confirms the address that a client asks for, if that is free.
type dhcpServer struct {
	own    netip.Prefix // the address of the router and name server, with the length of the link's prefix
	mtu    int
	pool   []netip.Addr
	leases map[netip.Addr]lease // one that has expired stays, so that its client gets the address again
	guest  uint64               // the virtual machine that has the leases: see hal.Info.Guests
	full   *limitLog
}

type lease struct {
	client string // empty: a client has found the address in use
	until  time.Time
}

// dhcp opens the port of the DHCP server.
func (s *server) dhcp() (service, error) {
	addrs := s.host.Addrs()
	i := slices.IndexFunc(addrs, func(p netip.Prefix) bool { return p.Addr().Is4() && p.Bits() <= 30 })
	if i < 0 {
		return service{}, errors.New("DHCP has no addresses to lease: give the host an IPv4 address with a prefix, such as 10.0.2.2/24")
	}
	pc, err := s.host.Net().ListenPacket("udp4", ":67")
	if err != nil {
		return service{}, err
	}
	link := s.host.Counters().Interfaces[0]
	d := newDHCPServer(addrs[i], addrs, link.MTU, &s.leasesFull)
	c, b := pc.(*api.PacketConn), new(buffer)
	return service{c, func(context.Context, *sync.WaitGroup) error {
		n, _, err := c.ReadFromUDPAddrPort(b[:])
		if err == nil && link.Driver == "vm" { // the statistics take too long to read them for devices without guests
			d.setGuest(s.host.Counters().Interfaces[0].Guests)
		}
		if reply, to := d.replyTo(b[:n], time.Now()); reply != nil {
			c.WriteToFrom(reply, to, d.own.Addr()) // if it fails, the client asks again
		}
		return err
	}}, nil
}

// newDHCPServer returns a server for the addresses in the prefix of own, except those in taken.
func newDHCPServer(own netip.Prefix, taken []netip.Prefix, mtu int, full *limitLog) *dhcpServer {
	d := &dhcpServer{own: own, mtu: min(mtu, math.MaxUint16), leases: map[netip.Addr]lease{}, full: full}
	for a := own.Masked().Addr().Next(); own.Contains(a.Next()) && len(d.pool) < maxLeases; a = a.Next() {
		if !slices.ContainsFunc(taken, func(p netip.Prefix) bool { return p.Addr() == a }) {
			d.pool = append(d.pool, a)
		}
	}
	return d
}

// setGuest ends all leases if another virtual machine has replaced their holder. So each machine gets the first address.
func (d *dhcpServer) setGuest(number uint64) {
	if number != d.guest {
		d.guest = number
		clear(d.leases)
	}
}

// replyTo processes a message, and returns the reply and its destination. The reply is nil if the message gets none.
func (d *dhcpServer) replyTo(message []byte, now time.Time) ([]byte, netip.AddrPort) {
	m, err := dhcpv4.FromBytes(message)
	if err != nil || m.OpCode != dhcpv4.OpcodeBootRequest || !m.GatewayIPAddr.IsUnspecified() { // a relay is on another link
		return nil, netip.AddrPort{}
	}
	kind, leased := d.decide(m, now)
	if kind == dhcpv4.MessageTypeNone {
		return nil, netip.AddrPort{}
	}
	// A client without an address gets a broadcast, whether its flag asks for one or not. A socket cannot send to an
	// address that does not answer ARP yet (section 4.1).
	to := toAllClients
	if has := addrOf(m.ClientIPAddr); d.own.Contains(has) && kind != dhcpv4.MessageTypeNak {
		to = netip.AddrPortFrom(has, dhcpv4.ClientPort)
	}
	return d.encode(m, kind, leased), to
}

// decide updates the leases, and returns the type of the reply and the address in it.
func (d *dhcpServer) decide(m *dhcpv4.DHCPv4, now time.Time) (kind dhcpv4.MessageType, leased netip.Addr) {
	id := m.Options.Get(dhcpv4.OptionClientIdentifier)
	if server := m.ServerIdentifier(); len(id) > math.MaxUint8 || server != nil && addrOf(server) != d.own.Addr() {
		return dhcpv4.MessageTypeNone, leased
	}
	if len(id) == 0 {
		id = append([]byte{byte(m.HWType)}, m.ClientHWAddr...)
	}
	client, asked := string(id), addrOf(m.RequestedIPAddress())
	if !asked.IsValid() {
		asked = addrOf(m.ClientIPAddr)
	}
	switch owns := d.leases[asked].client == client; m.MessageType() {
	case dhcpv4.MessageTypeDiscover:
		if a := d.choose(client, asked, now); a.IsValid() {
			if l, until := d.leases[a], now.Add(offerTime); l.until.Before(until) {
				d.leases[a] = lease{client, until}
			}
			return dhcpv4.MessageTypeOffer, a
		}
		d.full.warn("gateway: DHCP requests were dropped at the limit of leases: "+
			"a shorter prefix in --addr (Config.Addrs, RINGTAIL_ADDR) raises it, up to 4096", "leases", len(d.pool))
	case dhcpv4.MessageTypeRequest:
		if d.choose(client, asked, now) != asked {
			return dhcpv4.MessageTypeNak, leased
		}
		d.leases[asked] = lease{client, now.Add(leaseTime)}
		return dhcpv4.MessageTypeAck, asked
	case dhcpv4.MessageTypeInform:
		return dhcpv4.MessageTypeAck, leased
	case dhcpv4.MessageTypeDecline:
		if owns {
			d.leases[asked] = lease{"", now.Add(offerTime)}
		}
	case dhcpv4.MessageTypeRelease:
		if owns {
			d.leases[asked] = lease{client, now}
		}
	}
	return dhcpv4.MessageTypeNone, leased
}

// choose returns the address for a client: its own, or the one that it asks for if that is free, or the one that has
// been free for longest. The address is invalid if none is free.
func (d *dhcpServer) choose(client string, asked netip.Addr, now time.Time) (best netip.Addr) {
	for _, a := range d.pool {
		switch l := d.leases[a]; {
		case l.client == client:
			return a
		case l.until.After(now):
		case a == asked, !best.IsValid(), best != asked && l.until.Before(d.leases[best].until):
			best = a
		}
	}
	return best
}

// encode returns a reply to m. It has no search list, because the name server completes names.
func (d *dhcpServer) encode(m *dhcpv4.DHCPv4, kind dhcpv4.MessageType, leased netip.Addr) []byte {
	r := dhcpv4.DHCPv4{
		OpCode: dhcpv4.OpcodeBootReply, HWType: m.HWType, ClientHWAddr: m.ClientHWAddr, TransactionID: m.TransactionID, Flags: m.Flags,
		YourIPAddr: leased.AsSlice(),
	}
	if kind == dhcpv4.MessageTypeAck {
		r.ClientIPAddr = m.ClientIPAddr
	}
	// Small clients need the type as the first option, and the library would sort the options by number.
	b, own := r.ToBytes()[:optionsOffset], d.own.Addr().AsSlice()
	add := func(o dhcpv4.OptionCode, value ...byte) { b = append(append(b, o.Code(), byte(len(value))), value...) }
	add(dhcpv4.OptionDHCPMessageType, byte(kind))
	add(dhcpv4.OptionServerIdentifier, own...)
	if leased.IsValid() {
		add(dhcpv4.OptionIPAddressLeaseTime, dhcpv4.Duration(leaseTime).ToBytes()...)
	}
	if kind != dhcpv4.MessageTypeNak {
		add(dhcpv4.OptionSubnetMask, net.CIDRMask(d.own.Bits(), 32)...)
		add(dhcpv4.OptionRouter, own...)
		add(dhcpv4.OptionDomainNameServer, own...)
		add(dhcpv4.OptionInterfaceMTU, binary.BigEndian.AppendUint16(nil, uint16(d.mtu))...)
	}
	if id := m.Options.Get(dhcpv4.OptionClientIdentifier); len(id) > 0 { // RFC 6842
		add(dhcpv4.OptionClientIdentifier, id...)
	}
	b = append(b, dhcpv4.OptionEnd.Code())
	return append(b, make([]byte, max(0, minMessage-len(b)))...)
}

// addrOf returns an invalid address for nil.
func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
