package kernel

import (
	"math"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/draining"
	"golang.org/x/sys/unix"
)

// States of TCP, as TCP_INFO has them (include/net/tcp_states.h).
const (
	tcpEstablished = 1 + iota
	tcpSynSent
	tcpSynRecv
	tcpFinWait1
	tcpFinWait2
	tcpTimeWait
	tcpClose
	tcpCloseWait
	tcpLastAck
	tcpListen
	tcpClosing
)

// stateNames are those of stack.ConnStats.
var stateNames = [...]string{
	tcpEstablished: "ESTABLISHED", tcpSynSent: "SYN-SENT", tcpSynRecv: "SYN-RCVD", tcpFinWait1: "FIN-WAIT1",
	tcpFinWait2: "FIN-WAIT2", tcpTimeWait: "TIME-WAIT", tcpClose: "CLOSED", tcpCloseWait: "CLOSE-WAIT",
	tcpLastAck: "LAST-ACK", tcpListen: "LISTEN", tcpClosing: "CLOSING",
}

// Conns returns a snapshot of every socket, also of those whose close waits for the peer.
func (t *transport) Conns() []Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []Conn
	for _, s := range t.sockets {
		if s == nil {
			continue
		}
		c := Conn{Network: s.network.String()}
		if c.fill(s.fd, s.network.Stream()) == nil {
			c.idle = c.idle && s.dialed && s.phase == phaseOpen && s.writes.Len() == 0
			all = append(all, c)
		}
	}
	return all
}

// Info returns a snapshot of a socket of package net: c is the result of its method
// SyscallConn. It fails if the socket is closed, or not of TCP or UDP.
func Info(c syscall.RawConn) (Conn, error) {
	var info Conn
	var err error
	closed := c.Control(func(fd uintptr) {
		var n api.Network
		if n, err = networkOf(int(fd)); err == nil {
			info.Network = n.String()
			err = info.fill(int(fd), n.Stream())
		}
	})
	if closed != nil {
		err = closed
	}
	return info, err
}

// networkOf returns api.TCP or api.UDP. Listeners of package net may use MPTCP, which falls back to TCP if the peer does not
// support it.
func networkOf(fd int) (api.Network, error) {
	protocol, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
	switch {
	case err != nil:
		return 0, err
	case protocol == unix.IPPROTO_TCP, protocol == unix.IPPROTO_MPTCP:
		return api.TCP, nil
	case protocol == unix.IPPROTO_UDP:
		return api.UDP, nil
	}
	return 0, syscall.EPROTONOSUPPORT
}

// fill reads the state of a socket from the kernel.
func (c *Conn) fill(fd int, stream bool) error {
	var a sockaddr
	if err := getsockname(fd, &a); err != nil {
		return err
	}
	c.Local = a.addrPort(fd)
	if getpeername(fd, &a) == nil {
		c.Peer = a.addrPort(fd)
	}
	c.RecvQueue = unread(fd)
	if !stream {
		return nil
	}
	i, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return err
	}
	if int(i.State) < len(stateNames) {
		c.State = stateNames[i.State]
	}
	if i.State == tcpListen {
		return nil // for a listener, other fields contain its backlog
	}
	if n, err := unix.IoctlGetUint32(fd, unix.SIOCOUTQ); err == nil {
		c.SendQueue = int(n)
	}
	c.RTT, c.RTTVar, c.RTO = micros(i.Rtt), micros(i.Rttvar), micros(i.Rto)
	c.Cwnd = int(i.Snd_cwnd)
	if i.Snd_ssthresh < math.MaxInt32 { // the maximum means that there is no threshold yet
		c.Ssthresh = int(i.Snd_ssthresh)
	}
	c.SegmentsIn, c.SegmentsOut, c.Retransmits = uint64(i.Segs_in), uint64(i.Segs_out), uint64(i.Total_retrans)
	c.idleFor, c.wroteLast = idleTime(i)
	c.idle = (i.State == tcpEstablished || i.State == tcpCloseWait) && c.SendQueue+c.RecvQueue == 0 && c.idleFor >= 0
	return nil
}

// idleTime returns how long ago a connection without queued bytes became idle, which is negative if it is not idle yet.
// It also reports whether the last bytes were sent.
func idleTime(i *unix.TCPInfo) (d time.Duration, wroteLast bool) {
	// These are milliseconds before now, in ticks of the kernel. If both directions were used in one tick, a later
	// acknowledgement shows that this side was the last.
	sent, received := i.Last_data_sent, i.Last_data_recv
	after := draining.IdleAfter
	if i.Data_segs_out > 0 && (sent < received || sent == received && (i.Last_ack_recv < received || i.Data_segs_in == 0)) {
		after, wroteLast = draining.IdleAfterWrite, true
	}
	return time.Duration(min(sent, received))*time.Millisecond - after, wroteLast
}

func micros(n uint32) time.Duration { return time.Duration(n) * time.Microsecond }

// unread returns how many bytes wait to be read. For a listener it returns 0.
func unread(fd int) int {
	n, err := unix.IoctlGetUint32(fd, unix.SIOCINQ)
	if err != nil {
		return 0
	}
	return int(n)
}

// tcpState returns the state of a stream.
func (s *socket) tcpState() uint8 {
	i, err := unix.GetsockoptTCPInfo(s.fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return tcpClose
	}
	return i.State
}
