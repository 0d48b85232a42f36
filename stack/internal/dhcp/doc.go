// Package dhcp is a DHCPv4 client (RFC 2131) as a state machine. It has no
// socket, no clock, no random source and no goroutine. The caller, the turn of a
// host, passes it the time and the received messages, and executes each returned
// step.
//
//	c := dhcp.NewClient(dhcp.Config{MAC: mac, ID: id, Rand: rand})
//	step := c.Tick(now)                // step.Message is a DHCPDISCOVER to send
//	step = c.Receive(now, payload)     // an offer; step.Message is a DHCPREQUEST
//	step = c.Receive(now, payload)     // an ACK; step.Event is Check
//	step = c.Checked(now, true)        // the address is no duplicate; step.Event is Leased
//	at, ok := c.Deadline()             // when to call Tick if no message arrives
//
// Messages are the payloads of UDP datagrams. The client accepts only replies to
// its own requests. A reply must have the client's transaction ID and MAC address. If the server
// repeats the client identifier, the identifier must match too.
//
// The caller may use [Client.Lease] from the event Leased until the event Lost. While an address is
// being checked for duplicates, it is only a candidate.
package dhcp
