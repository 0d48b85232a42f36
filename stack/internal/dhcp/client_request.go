//go:build !js

package dhcp

import (
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"
)

// The schedule of RFC 2131, sections 3.1, 4.1 and 4.4.5.
const (
	firstDelay         = 4 * time.Second  // the first retransmission delay, doubled each time
	maxDelay           = 64 * time.Second // the limit of the doubling
	jitter             = time.Second      // a delay varies by up to this in both directions
	maxRequests        = 4                // requests for one offer, which take about a minute
	maxReboots         = 2                // requests for a lease on a new link
	rebootDelay        = time.Second      // the time between those requests
	afterDecline       = 10 * time.Second // the pause after a DHCPDECLINE
	minRenewalInterval = time.Minute      // the shortest time between requests to extend the lease
)

// The bounds of the option "maximum message size", in bytes.
const (
	leastMaxSize = 576 // RFC 2132, section 9.10

	// The network's MTU may be below ours until the lease tells us, and a fragmented reply is lost.
	// Any network that can carry IPv6 has this much.
	mostMaxSize = 1280
)

// delay returns how long to wait for a reply to the n-th message in a row, counted
// from 1.
func (c *Client) delay(n int) time.Duration {
	d := maxDelay
	if n < 5 {
		d = firstDelay << (n - 1)
	}
	random := (time.Duration(c.cfg.Rand()) * 2 * jitter) >> 32 // from 0 to twice jitter
	return d - jitter + random
}

// arm schedules the next work of Tick.
func (c *Client) arm(at time.Time) {
	c.armed = true
	c.dueAt = at
}

// beginTransaction chooses a new transaction ID, and records when the transaction began.
func (c *Client) beginTransaction(now time.Time) {
	c.xid = c.newXID()
	c.began = now
}

// restart returns to the state Selecting. After the first failure the client continues at once.
// After repeated failures it waits for growing delays.
func (c *Client) restart(now time.Time, trouble string) {
	c.state = Selecting
	c.tries = 0
	c.trouble = trouble
	c.failures++
	if c.failures > 1 {
		c.arm(now.Add(c.delay(c.failures - 1)))
	} else {
		c.arm(now)
	}
}

// discover asks all servers for an address.
func (c *Client) discover(now time.Time) Step {
	c.tries++
	switch c.tries {
	case 1:
		c.beginTransaction(now)
	case 3:
		c.trouble = "" // Trouble then reports that no server answers
	}
	c.secs = c.elapsed(now)
	m := c.newRequest(dhcpv4.MessageTypeDiscover, c.secs)
	m.SetBroadcast()
	if c.lastAddr.IsValid() {
		m.UpdateOption(dhcpv4.OptRequestedIPAddress(c.lastAddr.AsSlice()))
	}
	c.arm(now.Add(c.delay(c.tries)))
	return c.broadcast(m)
}

// request requests the address that a server has offered. The request is a broadcast, so that
// the other servers can withdraw their offers. It repeats the secs field of the DHCPDISCOVER,
// because relays may select servers by that field (RFC 2131, section 3.1).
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
	c.tries++
	if c.tries == 1 {
		c.beginTransaction(now)
		c.requestedAt = now
	}
	m := c.newRequest(dhcpv4.MessageTypeRequest, c.elapsed(now))
	m.SetBroadcast()
	m.UpdateOption(dhcpv4.OptRequestedIPAddress(c.lease.Addr.Addr().AsSlice()))
	c.arm(now.Add(rebootDelay))
	return c.broadcast(m)
}

// extend requests an extension of the lease. After T1 it asks the server of the lease, and after T2
// it asks all servers.
func (c *Client) extend(now time.Time) Step {
	next, until := Renewing, c.lease.Rebind
	if !now.Before(c.lease.Rebind) {
		next, until = Rebinding, c.lease.Expires
	}
	if c.state != next {
		c.state = next
		c.tries = 0
		c.beginTransaction(now)
		c.requestedAt = now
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
	least := max(min(minRenewalInterval, c.lease.Expires.Sub(c.lease.Obtained)/32), jitter)
	at := now.Add(max(until.Sub(now)/2, least))
	if at.After(until) {
		return until
	}
	return at
}

// elapsed returns the seconds since the current transaction began, for the secs field.
func (c *Client) elapsed(now time.Time) uint16 {
	return uint16(min(max(now.Sub(c.began)/time.Second, 0), 1<<16-1))
}

// newRequest returns a message that servers reply to.
func (c *Client) newRequest(k dhcpv4.MessageType, secs uint16) *dhcpv4.DHCPv4 {
	m := c.newMessage(k)
	m.NumSeconds = secs
	// The classless routes come before the routers (RFC 3442).
	m.UpdateOption(dhcpv4.OptParameterRequestList(
		dhcpv4.OptionSubnetMask,
		dhcpv4.OptionClasslessStaticRoute,
		dhcpv4.OptionRouter,
		dhcpv4.OptionDomainNameServer,
		dhcpv4.OptionDomainName,
		dhcpv4.OptionDNSDomainSearchList,
		dhcpv4.OptionInterfaceMTU,
		dhcpv4.OptionIPAddressLeaseTime,
		dhcpv4.OptionRenewTimeValue,
		dhcpv4.OptionRebindingTimeValue,
	))
	// Without this option, a server leaves out the routes that don't fit into the minimum. The size
	// includes the IP and UDP headers (RFC 3442).
	m.UpdateOption(dhcpv4.OptMaxMessageSize(uint16(min(max(c.cfg.MTU, leastMaxSize), mostMaxSize))))
	if c.cfg.HostName != "" {
		m.UpdateOption(dhcpv4.OptHostName(c.cfg.HostName))
	}
	return m
}

// newMessage returns a message of this client, and counts it as sent. It does not use the
// constructors of the library, because they take transaction IDs from the system's random source.
func (c *Client) newMessage(k dhcpv4.MessageType) *dhcpv4.DHCPv4 {
	c.sent[k]++
	return &dhcpv4.DHCPv4{
		OpCode:        dhcpv4.OpcodeBootRequest,
		HWType:        iana.HWTypeEthernet,
		ClientHWAddr:  c.cfg.MAC[:],
		TransactionID: c.xid,
		Options:       dhcpv4.OptionsFromList(dhcpv4.OptMessageType(k), dhcpv4.OptClientIdentifier(c.cfg.ID)),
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
	c.lastAddr = netip.Addr{}
	return m.ToBytes()
}

// release returns a DHCPRELEASE, which gives the address back to the server.
func (c *Client) release() []byte {
	c.xid = c.newXID()
	m := c.newMessage(dhcpv4.MessageTypeRelease)
	m.ClientIPAddr = c.lease.Addr.Addr().AsSlice()
	m.UpdateOption(dhcpv4.OptServerIdentifier(c.lease.Server.AsSlice()))
	return m.ToBytes()
}
