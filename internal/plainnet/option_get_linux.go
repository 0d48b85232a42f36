package plainnet

import (
	"cmp"
	"math"
	"net"
	"slices"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// GetsockoptInt returns an option of Linux that is an int of C.
func (s *socket) GetsockoptInt(level, name int) (int, error) {
	defer s.h.Enter()()
	var value int32
	_, err := s.getsockopt(optionName{level, name}, bytesOf(&value))
	return int(value), err
}

// getsockopt copies as much of the value of an option as fits to out, and returns that size.
func (s *socket) getsockopt(name optionName, out []byte) (int, error) {
	if s.closed.Load() {
		return 0, net.ErrClosed
	}
	switch name {
	case optionName{unix.SOL_SOCKET, unix.SO_LINGER}:
		var linger unix.Linger
		if seconds, ok := s.options.inherited(name); ok && seconds >= 0 {
			linger = unix.Linger{Onoff: 1, Linger: int32(seconds)}
		}
		return copy(out, bytesOf(&linger)), nil
	case optionName{unix.SOL_SOCKET, unix.SO_RCVTIMEO}, optionName{unix.SOL_SOCKET, unix.SO_SNDTIMEO}:
		return copy(out, bytesOf(new(unix.Timeval))), nil
	case optionName{unix.SOL_SOCKET, unix.SO_BINDTODEVICE}:
		index, _ := s.options.inherited(optionName{unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX})
		if index == 0 {
			return 0, nil
		}
		return copy(out, linkByIndex(s.h.links(), index).Name+"\x00"), nil
	case optionName{unix.SOL_TCP, unix.TCP_CONGESTION}:
		if algorithm, ok := hostOption[api.Congestion](s); ok {
			return copy(out, algorithm+"\x00"), nil
		}
		return 0, s.refuseGet(name)
	case optionName{unix.SOL_TCP, unix.TCP_INFO}:
		if !s.isTCP() {
			return 0, unix.EOPNOTSUPP
		}
		info := linuxTCPInfo(s.hostTCPInfo())
		return copy(out, bytesOf(&info)), nil
	}
	value, ok := s.intOption(name)
	if !ok {
		return 0, s.refuseGet(name)
	}
	v := int32(value)
	return copy(out, bytesOf(&v)), nil
}

func (s *socket) refuseGet(name optionName) error {
	if name.level != unix.SOL_MPTCP { // Linux has the same error for a connection without Multipath TCP
		s.h.warn("reading the socket option %s fails, because the host does not have its value", describe(name).name)
	}
	return unix.ENOPROTOOPT
}

// inherited is get, but falls back on the value that the socket's listener has.
func (o *options) inherited(name optionName) (value int, ok bool) {
	value, ok = o.get(name.level, name.name)
	if !ok && o.listener != nil {
		return o.listener.get(name.level, name.name)
	}
	return value, ok
}

// intOption returns the value that the program has set, or a property of the socket, or the value
// that the option has in a new socket of Linux.
func (s *socket) intOption(name optionName) (value int, ok bool) {
	switch name {
	case optionName{unix.SOL_SOCKET, unix.SO_RCVBUF}:
		return bufferSize[api.ReadBuffer](s, name, unix.SO_RCVBUFFORCE), true
	case optionName{unix.SOL_SOCKET, unix.SO_SNDBUF}:
		return bufferSize[api.WriteBuffer](s, name, unix.SO_SNDBUFFORCE), true
	}
	if value, ok := s.options.inherited(name); ok {
		return value, true
	}
	o, isKnown := lookupOption(name)
	switch name {
	case optionName{unix.SOL_TCP, unix.TCP_MAXSEG}:
		size, _ := hostOption[api.MaxSegment](s)
		return cmp.Or(int(size), o.initial), true
	case optionName{unix.SOL_SOCKET, unix.SO_ERROR}:
		return 0, true // reads and writes return the errors
	case optionName{unix.SOL_SOCKET, unix.SO_DOMAIN}:
		return s.family, true
	case optionName{unix.SOL_SOCKET, unix.SO_TYPE}:
		return choose(s.isTCP(), unix.SOCK_STREAM, unix.SOCK_DGRAM), true
	case optionName{unix.SOL_SOCKET, unix.SO_PROTOCOL}:
		return choose(s.isTCP(), unix.IPPROTO_TCP, unix.IPPROTO_UDP), true
	case optionName{unix.SOL_SOCKET, unix.SO_ACCEPTCONN}:
		return choose(s.listener != nil, 1, 0), true

	// Package net sets these on the kernel's sockets.
	case optionName{unix.SOL_SOCKET, unix.SO_REUSEADDR}:
		return choose(s.isTCP() && !s.peer.IsValid(), 1, 0), true
	case optionName{unix.SOL_SOCKET, unix.SO_BROADCAST}:
		return choose(s.isTCP(), 0, 1), true
	case optionName{unix.SOL_IPV6, unix.IPV6_V6ONLY}:
		return choose(familySuffix(s.network) == "6", 1, 0), true
	}
	return o.initial, isKnown && o.support != readOnly
}

// bufferSize returns SO_RCVBUF or SO_SNDBUF. As on Linux, that is twice the size that the socket has
// accepted, from which quic-go learns whether it has to force the size. A default is not doubled. force
// is the other option that sets the size.
func bufferSize[T interface {
	api.Option
	~int
}](s *socket, name optionName, force int) int {
	size, _ := hostOption[T](s)
	_, isSet := s.options.inherited(name)
	_, isForced := s.options.inherited(optionName{unix.SOL_SOCKET, force})
	if size != 0 && (isSet || isForced || s.h.SharesAddrs()) { // a socket of the kernel halves even its default
		return 2 * min(int(size), math.MaxInt32/2)
	}
	return cmp.Or(int(size), describe(name).initial)
}

func choose(condition bool, yes, no int) int {
	if condition {
		return yes
	}
	return no
}

// hostOption returns an option of the host's socket. A listener and a socket that is not open have
// only the options that were set before Open.
func hostOption[T api.Option](s *socket) (value T, ok bool) {
	if e, isOpen := s.endpoint.(api.OptionSetter); isOpen {
		o, err := e.Option(value)
		value, _ = o.(T)
		return value, err == nil
	}
	for _, early := range slices.Backward(s.options.early) {
		if value, ok := early.option.(T); ok {
			return value, true
		}
	}
	return value, false
}

// hostTCPInfo returns the state of a socket. Only a connection has more than the field State.
func (s *socket) hostTCPInfo() api.TCPInfo {
	if s.listener != nil {
		return api.TCPInfo{State: "LISTEN"}
	}
	info, _ := hostOption[api.TCPInfo](s)
	info.State = cmp.Or(info.State, "CLOSED")
	return info
}

// linuxStates holds the values of api.TCPInfo.State at the numbers that Linux has for them.
var linuxStates = []string{1: "ESTABLISHED", "SYN-SENT", "SYN-RCVD", "FIN-WAIT1", "FIN-WAIT2", "TIME-WAIT",
	"CLOSED", "CLOSE-WAIT", "LAST-ACK", "LISTEN", "CLOSING"}

// linuxTCPInfo converts to a struct tcp_info. The fields that the host lacks are zero.
func linuxTCPInfo(i api.TCPInfo) unix.TCPInfo {
	info := unix.TCPInfo{
		State:          uint8(slices.Index(linuxStates, i.State)),
		Rto:            uint32(i.RTO.Microseconds()),
		Rtt:            uint32(i.RTT.Microseconds()),
		Rttvar:         uint32(i.RTTVar.Microseconds()),
		Min_rtt:        uint32(i.MinRTT.Microseconds()),
		Snd_mss:        uint32(i.MSS),
		Snd_cwnd:       uint32(i.Cwnd),
		Snd_ssthresh:   uint32(cmp.Or(i.Ssthresh, math.MaxInt32)),
		Snd_wnd:        uint32(i.PeerWindow),
		Total_retrans:  uint32(i.Retransmits),
		Notsent_bytes:  uint32(i.BytesUnsent),
		Bytes_acked:    uint64(i.BytesAcked),
		Bytes_received: uint64(i.BytesReceived),
		Delivery_rate:  uint64(i.DeliveryRate),
	}
	if mss := int64(i.MSS); mss > 0 {
		info.Unacked = uint32((i.BytesUnacked + mss - 1) / mss)
	}
	// The order is that of the flags TCPI_OPT_TIMESTAMPS, _SACK, _WSCALE and _ECN.
	for bit, isOn := range []bool{i.Timestamps, i.SACK, i.WindowScaling, i.ECN} {
		if isOn {
			info.Options |= 1 << bit
		}
	}
	return info
}
