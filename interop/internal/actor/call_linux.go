package actor

import (
	"fmt"
	"strconv"
	"strings"
)

// A Call is one call of package net. Most methods have the name that they have there.
type Call struct {
	Sequence int    // each sequence of calls has its own sockets
	Socket   string // the name of the receiver, or of the socket that the call opens
	Method   string
	Other    string // the connection that Accept opens, or the destination of a copy

	Network   string
	Address   string
	Local     string // the local address of a dial
	ReusePort bool   // set SO_REUSEADDR and SO_REUSEPORT on the new socket

	// N is a number of bytes or seconds. A deadline is N hours from now, and 0 removes the deadline.
	N int
}

// These methods have no socket.
const (
	Ping = "Ping" // does nothing
	End  = "End"  // closes the sockets of the sequence, and thereby ends its pending calls
)

// FillSize is a number of bytes that exceeds the buffers of a connection whose peer does not read.
const FillSize = 12 << 20

// Waits reports whether the call may wait for a later call, as a read waits for the peer's write.
func (c Call) Waits() bool {
	direction := methods[c.Method].direction
	return direction == receiving || direction == sending && c.N == FillSize
}

// String returns the call in the form c.Read(100).
func (c Call) String() string {
	arguments := strings.Fields(c.Other + " " + c.Network + " " + c.Address)
	if c.Local != "" {
		arguments = append(arguments, "from "+c.Local)
	}
	if c.ReusePort {
		arguments = append(arguments, "SO_REUSEPORT")
	}
	if c.N != 0 {
		arguments = append(arguments, strconv.Itoa(c.N))
	}
	return fmt.Sprintf("%s.%s(%s)", c.Socket, c.Method, strings.Join(arguments, ", "))
}

// A Result is what a call has returned.
type Result struct {
	Value string // counts and addresses
	Class string // what errors.Is, Timeout and Temporary report; empty if the call has succeeded
	Text  string // the text of the error
}
