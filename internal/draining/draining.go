// Package draining has the rules that a host of package stack and one of package kernel share while they shut down: when
// a connection is idle, and the error about those that are left.
//
//	err := draining.Error([]draining.Conn{{Local: local, Peer: peer, State: "ESTABLISHED"}}, ctx.Err())
//
// Pools keep connections open that nothing will use again. So a host does not wait for an idle connection: one that it
// has dialed, that has no unacknowledged or unread bytes, and on which no bytes have moved for some time.
//
// The trap: a host cannot distinguish a connection of a pool from one whose peer pauses for longer than that time.
package draining

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// IdleAfter is the time without bytes after which a dialed connection is idle.
	IdleAfter = 500 * time.Millisecond
	// IdleAfterWrite replaces IdleAfter if the host has sent the last bytes, because the peer may be computing an answer.
	// The time has a limit, because some bytes get none, such as a WINDOW_UPDATE of HTTP/2.
	IdleAfterWrite = 5 * time.Second
)

// A Conn is a connection that has not ended.
type Conn struct {
	Local, Peer     netip.AddrPort
	State           string
	Unacked, Unread int // bytes
}

// String returns the connection as an error names it.
func (c Conn) String() string {
	s := fmt.Sprintf("%v->%v %s", c.Local, c.Peer, c.State)
	if c.Unacked > 0 {
		s += fmt.Sprintf(" unacknowledged=%d", c.Unacked)
	}
	if c.Unread > 0 {
		s += fmt.Sprintf(" unread=%d", c.Unread)
	}
	return s
}

// maxNamed is how many connections an error names.
const maxNamed = 5

// Error returns an error that wraps cause, counts the connections and names the first ones. It sorts left.
func Error(left []Conn, cause error) error {
	if len(left) == 1 {
		return fmt.Errorf("1 connection was left (%v): %w", left[0], cause)
	}
	slices.SortFunc(left, func(a, b Conn) int { return cmp.Or(a.Local.Compare(b.Local), a.Peer.Compare(b.Peer)) })
	var names []string
	for _, c := range left[:min(len(left), maxNamed)] {
		names = append(names, c.String())
	}
	if len(left) > maxNamed {
		names = append(names, "and others")
	}
	return fmt.Errorf("%d connections were left (%s): %w", len(left), strings.Join(names, ", "), cause)
}
