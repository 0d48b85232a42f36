//go:build !js

package dhcp

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

var unspecified = netip.IPv4Unspecified()

// Receive processes the payload of a datagram to ClientPort. It keeps no reference to
// payload.
func (c *Client) Receive(now time.Time, payload []byte) Step {
	m, err := parse(payload)
	switch {
	case err != nil:
		return c.ignore(malformed)
	case !c.isAddressee(m):
		return c.ignore(otherClient)
	}
	kind := m.MessageType()
	awaitsAck := c.Waiting() && c.state != Selecting
	switch {
	case kind == dhcpv4.MessageTypeOffer && c.state == Selecting && c.tries > 0:
		return c.choose(now, m)
	case kind == dhcpv4.MessageTypeAck && awaitsAck:
		return c.acknowledged(m)
	case kind == dhcpv4.MessageTypeNak && awaitsAck:
		return c.refused(now, m)
	}
	return c.ignore(unexpected)
}

// isAddressee reports whether m is a reply to this client. It compares the client identifier,
// because other clients may have the same MAC address. Servers older than RFC 6842 do not repeat
// the identifier.
func (c *Client) isAddressee(m *dhcpv4.DHCPv4) bool {
	if m.OpCode != dhcpv4.OpcodeBootReply || m.TransactionID != c.xid || !bytes.Equal(m.ClientHWAddr, c.cfg.MAC[:]) {
		return false
	}
	if !m.Options.Has(dhcpv4.OptionClientIdentifier) {
		return true
	}
	return bytes.Equal(m.GetOneOption(dhcpv4.OptionClientIdentifier), c.cfg.ID)
}

// choose processes a DHCPOFFER. If the offered lease can be used, it requests the lease.
func (c *Client) choose(now time.Time, m *dhcpv4.DHCPv4) Step {
	var l Lease
	if err := l.read(m, now); err != nil {
		c.trouble = fmt.Sprintf("the offer of DHCP server %v cannot be used: %v", serverName(m), err)
		return c.ignore(unusable)
	}
	c.received[dhcpv4.MessageTypeOffer]++
	c.lease = l
	c.state = Requesting
	c.tries = 0
	c.requestedAt = now
	c.trouble = ""
	return c.request(now)
}

// acknowledged processes a DHCPACK. It accepts the lease if it is the requested one.
func (c *Client) acknowledged(m *dhcpv4.DHCPv4) Step {
	var l Lease
	if err := l.read(m, c.requestedAt); err != nil {
		c.trouble = fmt.Sprintf("the lease from DHCP server %v cannot be used: %v", serverName(m), err)
		return c.ignore(unusable)
	}
	wrongServer := c.state == Requesting && l.Server != c.lease.Server
	if wrongServer || l.Addr.Addr() != c.lease.Addr.Addr() {
		return c.ignore(unexpected)
	}
	c.received[dhcpv4.MessageTypeAck]++
	c.lease = l
	if c.state == Requesting || c.state == Rebooting {
		c.state = Checking
		c.armed = false
		return Step{Event: Check}
	}
	return c.bind()
}

// bind begins to use the lease. It schedules the renewal up to a sixteenth of T1 early, at random,
// so that hosts that started together do not renew together.
func (c *Client) bind() Step {
	l := &c.lease
	c.state = Bound
	c.tries = 0
	c.failures = 0
	c.trouble = ""
	c.lastAddr = l.Addr.Addr()
	c.armed = false
	c.inUse = true
	c.expires = l.Expires
	if !l.Expires.IsZero() {
		spread := l.Renew.Sub(l.Obtained) / 16
		// Both factors are shifted, so that the product does not overflow.
		early := (spread >> 16) * time.Duration(c.cfg.Rand()>>16)
		c.arm(l.Renew.Add(-early))
	}
	return Step{Event: Leased}
}

// refused processes a DHCPNAK and gives up the offer or the lease. Unless the client is
// rebinding or rebooting, only the server of the lease can refuse it.
func (c *Client) refused(now time.Time, m *dhcpv4.DHCPv4) Step {
	server, ok := serverOf(m)
	askedAllServers := c.state == Rebinding || c.state == Rebooting
	mayRefuse := askedAllServers || server == c.lease.Server
	if !ok || !mayRefuse {
		return c.ignore(unexpected)
	}
	c.received[dhcpv4.MessageTypeNak]++
	trouble := fmt.Sprintf("DHCP server %v refused %v", server, c.lease.Addr.Addr())
	if why := m.Message(); len(why) > 0 {
		trouble += fmt.Sprintf(": %q", why[:min(len(why), maxReasonLen)])
	}
	c.lastAddr = netip.Addr{}
	c.restart(now, trouble)
	return Step{Event: c.giveUp()}
}

// maxReasonLen is how much of a server's message is quoted, in bytes.
const maxReasonLen = 80

// serverName returns the address of the server that sent m, for a message to the user.
func serverName(m *dhcpv4.DHCPv4) string {
	if a, ok := serverOf(m); ok {
		return a.String()
	}
	return "without an address"
}

// A reason is why the client ignores a message.
type reason uint8

const (
	malformed   reason = iota // not a DHCP message
	otherClient               // for another client, or of another transaction
	unexpected                // not a reply to the current request
	unusable                  // a lease that a host cannot use
	reasons
)

var reasonNames = [reasons]string{"malformed", "other-client", "unexpected", "unusable"}

func (c *Client) ignore(r reason) Step {
	c.ignored[r]++
	return Step{}
}

// Counters returns all counters, including the counters that are zero.
func (c *Client) Counters() Counters {
	n := Counters{
		Sent:     map[string]uint64{},
		Received: map[string]uint64{},
		Ignored:  map[string]uint64{},
	}
	for _, k := range []dhcpv4.MessageType{dhcpv4.MessageTypeDiscover, dhcpv4.MessageTypeRequest, dhcpv4.MessageTypeDecline, dhcpv4.MessageTypeRelease} {
		n.Sent[strings.ToLower(k.String())] = c.sent[k]
	}
	for _, k := range []dhcpv4.MessageType{dhcpv4.MessageTypeOffer, dhcpv4.MessageTypeAck, dhcpv4.MessageTypeNak} {
		n.Received[strings.ToLower(k.String())] = c.received[k]
	}
	for r, name := range reasonNames {
		n.Ignored[name] = c.ignored[r]
	}
	return n
}
