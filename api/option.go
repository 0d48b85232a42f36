package api

import (
	"fmt"
	"syscall"
	"time"
)

// An Option is a typed socket option: one of the types below, [TCPInfo], [MemoryLimit] or
// [InterceptConfig]. To set it, pass its value; to get it, pass any value of its
// type. A socket that lacks an option fails with syscall.ENOPROTOOPT. The table of which
// socket has which option is [github.com/ringtail-net/ringtail/internal/optiontable.Transport.Has].
type Option interface{ option() }

type (
	// NoDelay sends small segments at once, without Nagle's algorithm. On for new sockets, as in
	// package net. It does not change when a push is complete: see [LibOS.Push].
	NoDelay bool

	// KeepAlive probes a connection that was idle for Idle, every Interval, and ends it after Count
	// unanswered probes. Zero fields keep their values.
	KeepAlive struct {
		On       bool
		Idle     time.Duration
		Interval time.Duration
		Count    int
	}

	// Linger selects what a close does with bytes that the peer has not acknowledged:
	//
	//   - Negative, the default: the close returns, and the rest is sent in the background.
	//   - 0: the connection is reset, and the rest is lost.
	//   - Positive: the close waits until the peer has acknowledged everything, the end of the
	//     stream included, until the connection has failed, or for this time. After this time the
	//     rest is sent in the background.
	//
	// The close succeeds in all of these cases. While it waits, pending pushes of the queue go on.
	// [LibOS.Close] documents what happens to them afterwards. Linger has an effect on TCP sockets,
	// and on the UDP conversations of [LibOS.Intercept].
	Linger time.Duration

	// UserTimeout ends a connection with ETIMEDOUT if written bytes are not acknowledged for this
	// time: TCP_USER_TIMEOUT, RFC 5482. Package kernel rounds it up to milliseconds. Zero, the default,
	// is the transport's own limit, about a quarter of an hour. On Ringtail's TCP and on Linux it also
	// replaces the Count of [KeepAlive]: probes continue until the peer was silent for this time.
	UserTimeout time.Duration

	// ReadBuffer and WriteBuffer are sizes in bytes. A size that is too small to work is raised: by
	// package stack to 4096, and above the segments that wait behind a gap.
	ReadBuffer  int
	WriteBuffer int

	// UnsentLimit makes writes wait while this many written bytes have not been sent yet, as
	// TCP_NOTSENT_LOWAT does on Linux. It bounds how long an urgent message is queued behind a bulk
	// transfer. Unlike WriteBuffer it does not count the bytes in flight, so it does not limit the
	// throughput of a long path. Package stack allows at least two segments.
	//
	// Zero, the default, leaves the limit to the transport. Ringtail's TCP derives it from the path's
	// throughput, unless WriteBuffer is set or the peer has stopped reading. Linux uses
	// net.ipv4.tcp_notsent_lowat. gVisor's TCP lacks the option.
	UnsentLimit int

	// ReuseAddr lets a bind share an address that is in TIME-WAIT, or a
	// multicast port. A TCP socket on which it was never set can still bind the
	// address of an earlier listener, whatever is left of its connections.
	ReuseAddr bool

	// Broadcast allows writes to broadcast addresses. Off for new sockets of the queue API, on for
	// those of the net API, as in package net.
	Broadcast bool

	// TTL is the IPv4 time to live, or IPv6 hop limit, of unicast packets;
	// MulticastTTL that of multicast packets.
	TTL          int
	MulticastTTL int

	// DSCP is the Differentiated Services codepoint (RFC 2474) of the socket's packets, from 0, the
	// default, to 63. It is the upper six bits of IP_TOS and IPV6_TCLASS: DSCP(46), Expedited
	// Forwarding, is the TOS 0xb8. Accepted connections have the value of their listener. On gVisor's
	// TCP they get it when they are accepted, so their SYN-ACK lacks it. Package kernel has the
	// option only on Linux.
	DSCP int

	// DontFragment makes the write of a datagram fail with EMSGSIZE if it is longer than the MTU of
	// its interface, or than the path MTU that a router has reported, as IP_PMTUDISC_DO does on
	// Linux. Off for new sockets: such a datagram is fragmented.
	DontFragment bool

	// EchoErrors makes a read fail with an [EchoError], once for each echo request
	// whose destination is unreachable, as IP_RECVERR does on Linux. The socket stays usable. Off for
	// new sockets: such a request only gets no reply.
	EchoErrors bool

	// MaxSegment bounds the segment size announced to the peer. Except on gVisor's TCP, it also bounds the
	// segments that are sent. Set it before Listen or Connect. The value of a connection is the number of bytes
	// in a full segment to the peer, without TCP's options.
	MaxSegment int

	// Congestion is the name of the congestion control: "cubic", "bbr" or "reno". gVisor's TCP has
	// no BBR, and the kernel has names of its own. New sockets have the host's (stack.Config.Congestion).
	Congestion string

	// ECN makes a dial request Explicit Congestion Notification (RFC 3168), so that routers may mark
	// the connection's packets instead of dropping them. Set it before Connect; it is off for new
	// sockets. A listener accepts a peer's request whatever its value. The value of a connection
	// reports whether both ends have agreed on ECN.
	//
	// Only Ringtail's TCP has the option. gVisor's TCP lacks ECN. Linux has no socket option for
	// it: set the sysctl net.ipv4.tcp_ecn to 1, or give a route the attribute "features ecn".
	ECN bool

	// RACK detects losses by time (RFC 8985). It is a setting of the host, not of
	// the socket: it can be read, and setting it fails with ENOPROTOOPT. It is always true on
	// Ringtail's TCP, and stack.Config.RACK on gVisor's.
	RACK bool

	// PushCompletion selects when a push is complete. Set it before Listen or
	// Connect; afterwards it fails with EISCONN. Accepted connections have the value of their
	// listener. A host that is not configured for Acked (stack.Config.Acked) fails with
	// ENOPROTOOPT.
	PushCompletion uint8
)

// An EchoError reports an echo request that has not reached its destination: see [EchoErrors].
type EchoError struct {
	Seq uint16        // of the request
	Err syscall.Errno // such as EHOSTUNREACH, if no host on the link has the address
}

// Error implements error.
func (e EchoError) Error() string { return fmt.Sprintf("echo request %d: %v", e.Seq, e.Err) }

// Unwrap returns Err.
func (e EchoError) Unwrap() error { return e.Err }

// The values of PushCompletion.
const (
	// Accepted, the default: the transport has accepted every byte.
	Accepted PushCompletion = iota

	// Acked: the peer's host has acknowledged every byte. That takes a round trip, and longer if
	// the peer delays its acknowledgement because it has nothing to send (RFC 1122: up to 500 ms;
	// usually 40 ms). So have several pushes in flight. Until then the push borrows its SGA. If the
	// connection fails first, the push fails with the connection's error, and N counts the accepted
	// bytes. An acknowledgement does not mean that the peer's program has read the bytes.
	Acked
)

func (NoDelay) option()        {}
func (KeepAlive) option()      {}
func (Linger) option()         {}
func (UserTimeout) option()    {}
func (ReadBuffer) option()     {}
func (WriteBuffer) option()    {}
func (UnsentLimit) option()    {}
func (ReuseAddr) option()      {}
func (Broadcast) option()      {}
func (TTL) option()            {}
func (MulticastTTL) option()   {}
func (DSCP) option()           {}
func (DontFragment) option()   {}
func (EchoErrors) option()     {}
func (MaxSegment) option()     {}
func (Congestion) option()     {}
func (ECN) option()            {}
func (RACK) option()           {}
func (PushCompletion) option() {}
