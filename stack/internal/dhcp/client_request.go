package dhcp

import (
	"encoding/binary"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"
)

// The schedule of RFC 2131, sections 3.1, 4.1 and 4.4.5.
const (
	firstDelay   = 4 * time.Second  // between two messages, doubled each time
	longestDelay = 64 * time.Second // limit of the doubling
	dither       = time.Second      // a delay varies by up to this in both directions
	maxRequests  = 4                // for one offer: about a minute
	maxReboots   = 2                // for a lease on a new link, rebootDelay apart
	rebootDelay  = time.Second
	afterDecline = 10 * time.Second
	leastRenewal = time.Minute // between two requests to extend the lease
)

// delay returns how long to wait for a reply to the n-th message in a row, counted
// from 1.
func (c *Client) delay(n int) time.Duration {
	d := longestDelay
	if n < 5 {
		d = firstDelay << (n - 1)
	}
	return d - dither + time.Duration(c.cfg.Rand())*(2*dither)>>32
}

func (c *Client) arm(at time.Time) { c.armed, c.at = true, at }

// restart returns to the state Selecting. The first time the client goes on at once,
// after repeated failures with growing delays.
func (c *Client) restart(now time.Time, trouble string) {
	c.state, c.tries, c.trouble = Selecting, 0, trouble
	c.arm(now)
	if c.failures++; c.failures > 1 {
		c.arm(now.Add(c.delay(c.failures - 1)))
	}
}

// discover asks all servers for an address.
func (c *Client) discover(now time.Time) Step {
	switch c.tries++; c.tries {
	case 1:
		c.xid, c.began = c.newXID(), now
	case 3:
		c.trouble = "" // Trouble then reports that no server answers
	}
	c.secs = c.elapsed(now)
	m := c.newRequest(dhcpv4.MessageTypeDiscover, c.secs)
	m.SetBroadcast()
	if c.last.IsValid() {
		m.UpdateOption(dhcpv4.OptRequestedIPAddress(c.last.AsSlice()))
	}
	c.arm(now.Add(c.delay(c.tries)))
	return c.broadcast(m)
}

// request requests the address that a server has offered. It is a broadcast, so that
// the other servers can withdraw their offers. The field secs is that of the DHCPDISCOVER,
// because relays may select servers by it (RFC 2131, section 3.1).
func (c *Client) request(now time.Time) Step {
	c.tries++
	m := c.newRequest(dhcpv4.MessageTypeRequest, c.secs)
	m.SetBroadcast()
	m.UpdateOption(dhcpv4.OptRequestedIPAddress(c.lease.Addr.Addr().AsSlice()))
	m.UpdateOption(dhcpv4.OptServerIdentifier(c.lease.Server.AsSlice()))
	c.arm(now.Add(c.delay(c.tries)))
	return c.broadcast(m)
}

// reboot asks all servers whether the lease is valid on this link (RFC 2131, section 4.4.2).
func (c *Client) reboot(now time.Time) Step {
	if c.tries++; c.tries == 1 {
		c.xid, c.began, c.asked = c.newXID(), now, now
	}
	m := c.newRequest(dhcpv4.MessageTypeRequest, c.elapsed(now))
	m.SetBroadcast()
	m.UpdateOption(dhcpv4.OptRequestedIPAddress(c.lease.Addr.Addr().AsSlice()))
	c.arm(now.Add(rebootDelay))
	return c.broadcast(m)
}

// extend requests an extension of the lease: from T1 on from the server of the lease,
// and from T2 on from all servers.
func (c *Client) extend(now time.Time) Step {
	next, until := Renewing, c.lease.Rebind
	if !now.Before(c.lease.Rebind) {
		next, until = Rebinding, c.lease.Expires
	}
	if c.state != next {
		c.state, c.tries = next, 0
		c.xid, c.began, c.asked = c.newXID(), now, now
	}
	c.tries++
	c.arm(c.nextExtension(now, until))
	m := c.newRequest(dhcpv4.MessageTypeRequest, c.elapsed(now))
	m.ClientIPAddr = c.lease.Addr.Addr().AsSlice()
	s := c.broadcast(m)
	s.From = c.lease.Addr.Addr()
	if c.state == Renewing {
		s.To = c.lease.Server
	}
	return s
}

// nextExtension returns when to send the next request to extend the lease: after half
// of the time that is left until T2 or the end of the lease. RFC 2131 requires at least
// a minute. A lease of a few minutes would then have a single try, so its minimum is
// shorter.
func (c *Client) nextExtension(now, until time.Time) time.Time {
	least := max(min(leastRenewal, c.lease.Expires.Sub(c.lease.Obtained)/32), dither)
	at := now.Add(max(until.Sub(now)/2, least))
	if at.After(until) {
		return until
	}
	return at
}

// elapsed returns the seconds since the present transaction began, as the field secs has them.
func (c *Client) elapsed(now time.Time) uint16 {
	return uint16(min(max(now.Sub(c.began)/time.Second, 0), 1<<16-1))
}

// newRequest returns a message that servers reply to.
func (c *Client) newRequest(k dhcpv4.MessageType, secs uint16) *dhcpv4.DHCPv4 {
	m := c.newMessage(k)
	m.NumSeconds = secs
	// The classless routes come before the routers (RFC 3442).
	m.UpdateOption(dhcpv4.OptParameterRequestList(dhcpv4.OptionSubnetMask, dhcpv4.OptionClasslessStaticRoute, dhcpv4.OptionRouter,
		dhcpv4.OptionDomainNameServer, dhcpv4.OptionDomainName, dhcpv4.OptionDNSDomainSearchList, dhcpv4.OptionInterfaceMTU,
		dhcpv4.OptionIPAddressLeaseTime, dhcpv4.OptionRenewTimeValue, dhcpv4.OptionRebindingTimeValue))
	if c.cfg.HostName != "" {
		m.UpdateOption(dhcpv4.OptHostName(c.cfg.HostName))
	}
	return m
}

// newMessage returns a message of this client. It does not use the constructors of the
// library, because they take transaction IDs from the system's random source.
func (c *Client) newMessage(k dhcpv4.MessageType) *dhcpv4.DHCPv4 {
	c.sent[k]++
	return &dhcpv4.DHCPv4{
		OpCode: dhcpv4.OpcodeBootRequest, HWType: iana.HWTypeEthernet, ClientHWAddr: c.cfg.MAC[:], TransactionID: c.xid,
		Options: dhcpv4.OptionsFromList(dhcpv4.OptMessageType(k), dhcpv4.OptClientIdentifier(c.cfg.ID)),
	}
}

// newXID returns a new transaction ID.
func (c *Client) newXID() (xid dhcpv4.TransactionID) {
	binary.BigEndian.PutUint32(xid[:], c.cfg.Rand())
	return xid
}

func (c *Client) broadcast(m *dhcpv4.DHCPv4) Step {
	return Step{Message: m.ToBytes(), From: unspecified, To: Broadcast}
}

// decline returns a DHCPDECLINE: another host has the offered address.
func (c *Client) decline() []byte {
	c.xid = c.newXID()
	m := c.newMessage(dhcpv4.MessageTypeDecline)
	m.UpdateOption(dhcpv4.OptRequestedIPAddress(c.lease.Addr.Addr().AsSlice()))
	m.UpdateOption(dhcpv4.OptServerIdentifier(c.lease.Server.AsSlice()))
	c.last = none
	return m.ToBytes()
}

func (c *Client) release() []byte {
	c.xid = c.newXID()
	m := c.newMessage(dhcpv4.MessageTypeRelease)
	m.ClientIPAddr = c.lease.Addr.Addr().AsSlice()
	m.UpdateOption(dhcpv4.OptServerIdentifier(c.lease.Server.AsSlice()))
	return m.ToBytes()
}
