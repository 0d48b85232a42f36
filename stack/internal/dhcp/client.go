//go:build !js

package dhcp

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// A Client requests one lease and extends it. It is not safe for concurrent use.
type Client struct {
	cfg   Config
	state State

	armed bool      // whether Tick has work to do at dueAt
	dueAt time.Time // when the next message is due

	xid         dhcpv4.TransactionID
	began       time.Time // when the current transaction began
	secs        uint16    // the secs field of the transaction's latest DHCPDISCOVER
	requestedAt time.Time // when the current request was first sent
	tries       int       // how often the current message has been sent
	failures    int       // the number of failed attempts since the last lease
	trouble     string    // the reason for the latest failure

	lease    Lease      // the lease that is chosen, being checked, or bound
	lastAddr netip.Addr // the address of the previous lease, which the client requests again
	inUse    bool       // true from the event Leased until the event Lost
	expires  time.Time  // when the lease in use expires; zero if it never does

	sent, received [kinds]uint64   // message counts, by type
	ignored        [reasons]uint64 // counts of ignored messages, by reason
}

// NewClient returns a client, which starts at the first call of Tick.
func NewClient(cfg Config, now time.Time) *Client {
	return &Client{cfg: cfg, armed: true, dueAt: now}
}

// State returns the state of the client.
func (c *Client) State() State { return c.state }

// Lease returns the lease that is bound, or that is being checked. In other states it
// returns the latest offer or lease that the client has accepted.
func (c *Client) Lease() Lease { return c.lease }

// Deadline returns the time at which Tick must be called. ok is false if there is none.
func (c *Client) Deadline() (at time.Time, ok bool) {
	if c.canExpire() && (!c.armed || c.expires.Before(c.dueAt)) {
		return c.expires, true
	}
	return c.dueAt, c.armed
}

// canExpire reports whether the caller uses a lease whose time is limited.
func (c *Client) canExpire() bool {
	return c.inUse && !c.expires.IsZero()
}

// Waiting reports whether the client expects a reply, so that the caller must pass it
// the datagrams to ClientPort. It is true before the caller sends the request.
func (c *Client) Waiting() bool {
	switch c.state {
	case Selecting:
		return c.tries > 0
	case Requesting, Renewing, Rebinding, Rebooting:
		return true
	}
	return false
}

// Trouble returns the reason why the client has no lease, as part of a sentence,
// or "" if it has one or was stopped.
func (c *Client) Trouble() string {
	switch {
	case c.state == Checking:
		return fmt.Sprintf("address %v is still in duplicate address detection", c.lease.Addr.Addr())
	case c.state > Checking:
		return ""
	case c.trouble != "":
		return c.trouble
	case c.state == Requesting:
		return fmt.Sprintf("DHCP server %v has offered %v and not confirmed it (%d requests)", c.lease.Server, c.lease.Addr.Addr(), c.tries)
	}
	return fmt.Sprintf("no DHCP server has answered (%d requests)", c.tries)
}

// Tick does the work that is due at now. It retransmits a request, extends the lease, or gives up a
// lease that has expired.
func (c *Client) Tick(now time.Time) Step {
	if c.canExpire() && !now.Before(c.expires) {
		// In the states Requesting and Checking, the client is about to get another lease.
		if c.state != Requesting && c.state != Checking {
			c.restart(now, "the lease of "+c.lastAddr.String()+" has expired: no DHCP server has answered")
		}
		return Step{Event: c.giveUp()}
	}
	if !c.armed || now.Before(c.dueAt) {
		return Step{}
	}
	switch c.state {
	case Selecting:
		return c.discover(now)
	case Requesting:
		if c.tries < maxRequests {
			return c.request(now)
		}
		c.restart(now, c.Trouble())
		return c.Tick(now)
	case Rebooting:
		if c.tries < maxReboots {
			return c.reboot(now)
		}
		// A server without a record of the client stays silent (RFC 2131, section 4.3.2).
		c.restart(now, "")
		return c.Tick(now)
	}
	return c.extend(now)
}

// Reattach contacts the servers again at once, because the link may lead to another network now
// (RFC 2131, section 3.7). A lease stays in use until a server refuses it or assigns another one,
// or until it expires.
func (c *Client) Reattach(now time.Time) Step {
	switch c.state {
	case Stopped:
		return Step{}
	case Bound, Renewing, Rebinding, Rebooting:
		c.state = Rebooting
	default:
		c.state = Selecting
	}
	c.tries, c.failures = 0, 0
	c.arm(now)
	return c.Tick(now)
}

// SetMAC changes the client's MAC address. Servers know the client by its ID, so it keeps its lease.
func (c *Client) SetMAC(mac [6]byte) { c.cfg.MAC = mac }

// giveUp ends the use of the lease and returns Lost. It returns None if no lease is in use.
func (c *Client) giveUp() Event {
	if !c.inUse {
		return None
	}
	c.inUse = false
	return Lost
}

// Checked processes the result of the duplicate address detection that the event Check asks for.
// free is true if no other host has the address.
func (c *Client) Checked(now time.Time, free bool) Step {
	if c.state != Checking {
		return Step{}
	}
	if free {
		return c.bind()
	}
	step := Step{From: unspecified, To: Broadcast}
	step.Message = c.decline()
	step.Event = c.giveUp()
	c.restart(now, fmt.Sprintf("address %v of DHCP server %v is in use by another host", c.lease.Addr.Addr(), c.lease.Server))
	if earliest := now.Add(afterDecline); c.dueAt.Before(earliest) {
		c.dueAt = earliest
	}
	return step
}

// Stop stops the client, and releases the address if a server has assigned one.
func (c *Client) Stop() Step {
	step := Step{Event: c.giveUp()}
	isAssigned := c.state >= Checking && c.state != Stopped
	if isAssigned {
		step.Message = c.release()
		step.From = c.lease.Addr.Addr()
		step.To = c.lease.Server
	}
	c.state = Stopped
	c.armed = false
	return step
}
