package dhcp

import "time"

// A Client does nothing in WebAssembly, where package stack refuses to use DHCP.
//
// Upstream cause: package dhcpv4 imports interfaces.BindToInterface and u-root's package rand, which
// both lack a file for GOOS=js. Proposed fix: Add these two files.
type Client struct{}

// NewClient returns a client that has stopped.
func NewClient(Config, time.Time) *Client { return new(Client) }

// State returns Stopped.
func (*Client) State() State { return Stopped }

// Lease returns no lease.
func (*Client) Lease() Lease { return Lease{} }

// Counters returns no counters.
func (*Client) Counters() Counters { return Counters{} }

// Deadline returns no deadline.
func (*Client) Deadline() (at time.Time, ok bool) { return at, false }

// Waiting returns false.
func (*Client) Waiting() bool { return false }

// Trouble returns "".
func (*Client) Trouble() string { return "" }

// SetMAC does nothing.
func (*Client) SetMAC([6]byte) {}

// Tick does nothing.
func (*Client) Tick(time.Time) Step { return Step{} }

// Receive does nothing.
func (*Client) Receive(time.Time, []byte) Step { return Step{} }

// Reattach does nothing.
func (*Client) Reattach(time.Time) Step { return Step{} }

// Checked does nothing.
func (*Client) Checked(time.Time, bool) Step { return Step{} }

// Stop does nothing.
func (*Client) Stop() Step { return Step{} }
