package dhcp

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// Config of a client.
type Config struct {
	MAC [6]byte
	// ID is the client identifier (option 61). It must be unique on the link, also
	// among clients with the same link address.
	ID []byte
	// HostName is sent to servers (option 12). Empty: it is not sent.
	HostName string
	// Rand returns random numbers for transaction IDs and for the dither of
	// delays. If an attacker can predict them, it can answer in place of a server.
	Rand func() uint32
}

// A State of a client is one of RFC 2131, section 4.4, or Checking or Stopped.
type State uint8

// The states.
const (
	Selecting  State = iota // the client asks for an address
	Requesting              // it has chosen an offer and requests it
	Checking                // the caller checks the address for duplicates
	Bound
	Renewing  // the client asks the server of its lease to extend it
	Rebinding // the client asks all servers to extend it
	Rebooting // the client asks all servers whether its lease is valid on this link
	Stopped
)

func (s State) String() string {
	return [...]string{"selecting", "requesting", "checking", "bound", "renewing", "rebinding", "rebooting", "stopped"}[s%8]
}

// An Event is a change of the lease.
type Event uint8

// The events.
const (
	None   Event = iota
	Check        // check whether another host has the address of Lease, then call Checked
	Leased       // Lease can be used: it is new, was extended, or has changed
	Lost         // the lease must not be used any more
)

// A Step is the caller's next work: first to send the message, then to handle the event.
type Step struct {
	// Message is the payload of a datagram from ClientPort to ServerPort; nil:
	// none. From is its source address, which is unspecified as long as there is
	// no lease. To is its destination, which may be the broadcast address.
	Message  []byte
	From, To netip.Addr

	Event Event
}

// Broadcast is the address of all hosts of a link.
var Broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// A Client requests one lease and extends it. It is not safe for concurrent use.
type Client struct {
	cfg   Config
	state State
	armed bool // Tick has work at the time at
	at    time.Time

	xid      dhcpv4.TransactionID
	began    time.Time  // when the present transaction did
	secs     uint16     // field secs of its latest DHCPDISCOVER
	asked    time.Time  // when its present request was sent for the first time
	tries    int        // how often that was sent
	failures int        // failed attempts since the last lease
	trouble  string     // reason of the latest failure
	lease    Lease      // chosen, being checked, or bound
	last     netip.Addr // address of the previous lease, to request it again
	inUse    bool       // the caller has a lease: there was the event Leased, and no Lost since
	expires  time.Time  // of that lease; zero: never

	sent, received [kinds]uint64
	ignored        [reasons]uint64
}

// NewClient makes a client. It starts at the first call of Tick.
func NewClient(cfg Config, now time.Time) *Client {
	return &Client{cfg: cfg, armed: true, at: now}
}

// State returns the state of the client.
func (c *Client) State() State { return c.state }

// Lease returns the lease that is bound, or that is being checked. In other states it
// returns the latest offer or lease that the client has accepted.
func (c *Client) Lease() Lease { return c.lease }

// Deadline returns the time at which Tick must be called. ok is false if there is none.
func (c *Client) Deadline() (at time.Time, ok bool) {
	if c.inUse && !c.expires.IsZero() && (!c.armed || c.expires.Before(c.at)) {
		return c.expires, true
	}
	return c.at, c.armed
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

// Tick does the work that is due at now: it sends a request again, extends the lease
// or gives it up.
func (c *Client) Tick(now time.Time) Step {
	if c.inUse && !c.expires.IsZero() && !now.Before(c.expires) {
		if c.state != Requesting && c.state != Checking { // which are about to get another lease
			c.restart(now, "the lease of "+c.last.String()+" has expired: no DHCP server has answered")
		}
		return Step{Event: c.giveUp()}
	}
	if !c.armed || now.Before(c.at) {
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
		c.restart(now, "") // a server without a record of the client stays silent (RFC 2131, section 4.3.2)
		return c.Tick(now)
	}
	return c.extend(now)
}

// Reattach starts again at once, because the link may lead to another network now (RFC 2131, section 3.7).
// A lease stays in use until a server refuses it or assigns another one, or until it expires.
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

// giveUp returns the event that ends the use of the lease, if the caller has one.
func (c *Client) giveUp() Event {
	if !c.inUse {
		return None
	}
	c.inUse = false
	return Lost
}

// Checked takes the result of the check for duplicates that the event Check asks for:
// free is true if no other host has the address.
func (c *Client) Checked(now time.Time, free bool) Step {
	if c.state != Checking {
		return Step{}
	}
	if free {
		return c.bind()
	}
	s := Step{Message: c.decline(), From: unspecified, To: Broadcast, Event: c.giveUp()}
	c.restart(now, fmt.Sprintf("address %v of DHCP server %v is in use by another host", c.lease.Addr.Addr(), c.lease.Server))
	if soonest := now.Add(afterDecline); c.at.Before(soonest) {
		c.at = soonest
	}
	return s
}

// Stop ends the client and releases the lease.
func (c *Client) Stop() (s Step) {
	s.Event = c.giveUp()
	if c.state >= Checking && c.state != Stopped { // the server has assigned the address
		s.Message, s.From, s.To = c.release(), c.lease.Addr.Addr(), c.lease.Server
	}
	c.state, c.armed = Stopped, false
	return s
}
