package api

import (
	"net"
	"syscall"
	"time"
)

// TCPInfo is a snapshot of one TCP connection, as TCP_INFO is on Linux. It is an [Option] that can
// only be read: by [LibOS.Option] on the queue API, and by [Net.TCPInfo] on the net API. Package
// kernel supports it on Linux only.
//
// Until the handshake has succeeded, only State is set. The byte counts exclude the SYN and the
// FIN. Linux includes both, and package kernel's correction can be off by a byte or two during a
// transfer or after a reset.
type TCPInfo struct {
	// State is "CLOSED", "LISTEN", "SYN-SENT", "SYN-RCVD", "ESTABLISHED", "FIN-WAIT1", "FIN-WAIT2",
	// "CLOSE-WAIT", "CLOSING", "LAST-ACK" or "TIME-WAIT" (RFC 9293, section 3.3.2). Linux reports
	// "CLOSED" in place of "TIME-WAIT".
	State string

	// The extensions that the connection uses: timestamps (RFC 7323), selective acknowledgements
	// (RFC 2018), a window scale above zero in either direction (RFC 7323), and explicit congestion
	// notification (RFC 3168).
	Timestamps, SACK, WindowScaling, ECN bool

	// RTT is the smoothed round-trip time, RTTVar its mean deviation, and RTO the retransmission
	// timeout with its backoff (RFC 6298). MinRTT is the lowest recent sample; gVisor's TCP does
	// not report it. RTTs are zero until the first sample.
	RTT, RTTVar, MinRTT, RTO time.Duration

	// MSS is the payload of a full segment to the peer, in bytes.
	MSS int
	// Cwnd is the congestion window and Ssthresh the slow start threshold, both in segments
	// (RFC 5681). Ssthresh is zero while there is no threshold.
	Cwnd, Ssthresh int
	// PeerWindow is the receive window that the peer has last advertised, in bytes.
	PeerWindow int

	// Every written byte is in exactly one of these counts: queued and not yet sent, in flight, or
	// cumulatively acknowledged. A reset or a timeout clears the first two counts.
	BytesUnsent, BytesUnacked, BytesAcked int64
	// BytesSACKed is the part of BytesUnacked that the peer has selectively acknowledged
	// (RFC 2018). Package kernel estimates it from a number of segments, and gVisor's TCP does not
	// report it.
	BytesSACKed int64
	// BytesReceived counts the bytes that have arrived in order, whether or not the program has
	// read them.
	BytesReceived int64

	// Retransmits counts retransmitted segments. Package stack counts a GSO packet as one segment.
	Retransmits uint64
	// DeliveryRate is the last sample of the throughput to the peer, in bytes per second. It is low
	// if the program writes little. gVisor's TCP does not report it.
	DeliveryRate int64
}

func (TCPInfo) option() {}

// TCPInfo returns the state of a TCP connection that n has dialed or accepted, even if c is a
// *net.TCPConn. For a TLS connection, pass the result of its NetConn method. Errors are of type
// *net.OpError, and wrap net.ErrClosed after a close, or syscall.ENOPROTOOPT if c or its transport
// lacks the option. Any goroutine may call TCPInfo, even during a read or a write.
func (n *Net) TCPInfo(c net.Conn) (info TCPInfo, err error) {
	if c, ok := c.(OptionSetter); ok {
		o, err := c.Option(info)
		info, _ = o.(TCPInfo)
		return info, err
	}
	tcp, isTCP := c.(*net.TCPConn)
	sockets, hasInfo := n.lib.transport.(interface {
		NetTCPInfo(*net.TCPConn) (TCPInfo, error)
	})
	err = syscall.ENOPROTOOPT
	if isTCP && hasInfo {
		info, err = sockets.NetTCPInfo(tcp)
	}
	if err != nil {
		err = &net.OpError{
			Op:     "get",
			Net:    "tcp",
			Source: c.LocalAddr(),
			Addr:   c.RemoteAddr(),
			Err:    callError("getsockopt", err),
		}
	}
	return info, err
}
