package stack

import (
	"cmp"
	"math"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/optiontable"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/workaround"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

func (s *socket) setOption(o api.Option) error {
	if !optiontable.Stack.Has(s.network, o) {
		return syscall.ENOPROTOOPT
	}
	if !isValid(o) {
		return syscall.EINVAL
	}
	if s.flow != nil {
		return s.flow.setOption(o)
	}
	so := s.ep.SocketOptions()
	switch o := o.(type) {
	case api.NoDelay:
		so.SetDelayOption(!bool(o))
	case api.KeepAlive:
		return s.setKeepAlive(o)
	case api.Linger:
		so.SetLinger(lingerOf(o))
	case api.UserTimeout:
		timeout := tcpip.TCPUserTimeoutOption(o)
		return gv.Errno(s.ep.SetSockOpt(&timeout))
	case api.ReadBuffer:
		s.fixedReadBuffer = true
		so.SetReceiveBufferSize(int64(clampSize(max(int(o), s.leastReadBuffer()))), true)
	case api.WriteBuffer:
		s.fixedWriteBuffer = true
		so.SetSendBufferSize(int64(clampSize(int(o))), true)
	case api.ReuseAddr:
		s.reuseSet = true
		so.SetReuseAddress(bool(o))
	case api.Broadcast:
		so.SetBroadcast(bool(o))
	case api.DontFragment:
		s.dontFragment = bool(o)
	case api.EchoErrors:
		s.setEchoErrors(bool(o))
	case api.TTL:
		s.allowsFastSend = false
		if err := s.ep.SetSockOptInt(tcpip.IPv4TTLOption, int(o)); err != nil {
			return gv.Errno(err)
		}
		return gv.Errno(s.ep.SetSockOptInt(tcpip.IPv6HopLimitOption, int(o)))
	case api.MulticastTTL:
		return gv.Errno(s.ep.SetSockOptInt(tcpip.MulticastTTLOption, int(o)))
	case api.MaxSegment:
		return gv.Errno(s.ep.SetSockOptInt(tcpip.MaxSegOption, int(o)))
	case api.PushCompletion:
		return s.setCompletion(o)
	case api.InterceptConfig:
		return s.intercept(o)
	case api.Congestion:
		c := tcpip.CongestionControlOption(o)
		err := s.ep.SetSockOpt(&c)
		if s.h.flows.on && slices.Contains(congestion.Names, string(o)) {
			s.congestion, err = string(o), nil
		}
		return gv.Errno(err)
	default:
		return syscall.ENOPROTOOPT
	}
	return nil
}

// isValid reports whether the value of an option is within its range.
func isValid(o api.Option) bool {
	switch o := o.(type) {
	case api.KeepAlive:
		return o.Idle >= 0 && o.Interval >= 0 && o.Count >= 0
	case api.UserTimeout:
		return o >= 0
	case api.TTL:
		return o >= 1 && o <= 255
	case api.MulticastTTL:
		return o >= 0 && o <= 255
	case api.MaxSegment:
		return o >= header.TCPMinimumMSS && o <= header.TCPMaximumMSS
	}
	return true
}

func lingerOf(o api.Linger) tcpip.LingerOption {
	return tcpip.LingerOption{Enabled: o >= 0, Timeout: max(time.Duration(o), 0)}
}

// clampSize returns the nearest size with which a buffer works. With less, gVisor would take no write or
// no datagram.
func clampSize(n int) int { return min(max(n, tcp.MinBufferSize), math.MaxInt32) }

// leastReadBuffer returns how far the receive buffer may shrink. It keeps room beyond the segments that wait
// behind a gap: otherwise gVisor would drop the segment that fills the gap, for ever.
func (s *socket) leastReadBuffer() int {
	if ep, ok := s.ep.(*tcp.Endpoint); ok && s.connected {
		if n := workaround.OutOfOrder(ep); n > 0 {
			return min(n+smallBuffer, int(ep.SocketOptions().GetReceiveBufferSize()))
		}
	}
	return 0
}

func (s *socket) setKeepAlive(k api.KeepAlive) error {
	if k.Idle > 0 {
		idle := tcpip.KeepaliveIdleOption(k.Idle)
		if err := s.ep.SetSockOpt(&idle); err != nil {
			return gv.Errno(err)
		}
	}
	if k.Interval > 0 {
		interval := tcpip.KeepaliveIntervalOption(k.Interval)
		if err := s.ep.SetSockOpt(&interval); err != nil {
			return gv.Errno(err)
		}
	}
	if k.Count > 0 {
		if err := s.ep.SetSockOptInt(tcpip.KeepaliveCountOption, k.Count); err != nil {
			return gv.Errno(err)
		}
	}
	s.ep.SocketOptions().SetKeepAlive(k.On)
	return nil
}

func (s *socket) option(o api.Option) (api.Option, error) {
	if !optiontable.Stack.Has(s.network, o) {
		return o, syscall.ENOPROTOOPT
	}
	switch o.(type) {
	case api.Linger:
		if l := s.lingerOption(); l.Enabled {
			return api.Linger(l.Timeout), nil
		}
		return api.Linger(-1), nil
	case api.PushCompletion:
		return s.completion(), nil
	}
	if s.flow != nil {
		return s.flow.option(o)
	}
	so := s.ep.SocketOptions()
	number := func(opt tcpip.SockOptInt) (int, error) {
		n, err := s.ep.GetSockOptInt(opt)
		return n, gv.Errno(err)
	}
	switch o := o.(type) {
	case api.NoDelay:
		return api.NoDelay(!so.GetDelayOption()), nil
	case api.KeepAlive:
		return keepAliveOf(s.ep), nil
	case api.UserTimeout:
		var timeout tcpip.TCPUserTimeoutOption
		err := s.ep.GetSockOpt(&timeout)
		return api.UserTimeout(timeout), gv.Errno(err)
	case api.ReadBuffer:
		return api.ReadBuffer(so.GetReceiveBufferSize()), nil
	case api.WriteBuffer:
		return api.WriteBuffer(so.GetSendBufferSize()), nil
	case api.ReuseAddr:
		return api.ReuseAddr(so.GetReuseAddress()), nil
	case api.Broadcast:
		return api.Broadcast(so.GetBroadcast()), nil
	case api.DontFragment:
		return api.DontFragment(s.dontFragment), nil
	case api.EchoErrors:
		_, on := s.ep.(*echoEndpoint)
		return api.EchoErrors(on), nil
	case api.TTL:
		n, err := number(tcpip.IPv4TTLOption)
		return api.TTL(n), err
	case api.MulticastTTL:
		n, err := number(tcpip.MulticastTTLOption)
		return api.MulticastTTL(n), err
	case api.MaxSegment:
		if ep, ok := s.ep.(*tcp.Endpoint); ok && s.connected {
			if n := workaround.SegmentSize(ep); n > 0 {
				return api.MaxSegment(n), nil
			}
		}
		n, err := number(tcpip.MaxSegOption)
		return api.MaxSegment(n), err
	case api.Congestion:
		if s.h.flows.on {
			return api.Congestion(cmp.Or(s.congestion, s.h.flows.congestion)), nil
		}
		var c tcpip.CongestionControlOption
		err := s.ep.GetSockOpt(&c)
		return api.Congestion(c), gv.Errno(err)
	case api.RACK: // set for all sockets, by Config.RACK
		var r tcpip.TCPRecovery
		err := s.h.st.TransportProtocolOption(tcp.ProtocolNumber, &r)
		return api.RACK(s.h.flows.on || r&tcpip.TCPRACKLossDetection != 0), gv.Errno(err)
	default:
		return o, syscall.ENOPROTOOPT
	}
}

// keepAliveOf returns the option of a TCP endpoint.
func keepAliveOf(ep tcpip.Endpoint) api.KeepAlive {
	var idle tcpip.KeepaliveIdleOption
	var interval tcpip.KeepaliveIntervalOption
	ep.GetSockOpt(&idle)
	ep.GetSockOpt(&interval)
	count, _ := ep.GetSockOptInt(tcpip.KeepaliveCountOption)
	return api.KeepAlive{On: ep.SocketOptions().GetKeepAlive(), Idle: time.Duration(idle), Interval: time.Duration(interval), Count: count}
}
