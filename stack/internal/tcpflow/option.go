package tcpflow

import (
	"cmp"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// copyOptions gives a new flow the options of its endpoint, or of its listener.
func (f *Flow) copyOptions(ep tcpip.Endpoint) {
	o := ep.SocketOptions()
	var timeout tcpip.TCPUserTimeoutOption
	ep.GetSockOpt(&timeout)
	ttl, _ := ep.GetSockOptInt(tcpip.IPv4TTLOption) // api.TTL sets it for IPv6 too
	f.conn.Options = tcpconn.Options{
		ReadBuffer: int(o.GetReceiveBufferSize()), WriteBuffer: int(o.GetSendBufferSize()),
		UserTimeout: time.Duration(timeout), Nagle: o.GetDelayOption(), Pressure: f.conn.Pressure,
	}
	f.linger, f.path.TTL = gv.Linger(ep), uint8(ttl)
	f.path.Resolve(nil)
	f.conn.SetKeepAlive(tcpconn.KeepAlive(gv.KeepAlive(ep)), f.now())
	f.armTimer()
}

// SetOption sets an option, whose value must be valid.
func (f *Flow) SetOption(o api.Option) error {
	switch o := o.(type) {
	case api.NoDelay:
		f.conn.Nagle = !bool(o)
	case api.KeepAlive:
		k := f.conn.KeepAlive()
		f.conn.SetKeepAlive(tcpconn.KeepAlive{On: o.On, Idle: cmp.Or(o.Idle, k.Idle), Interval: cmp.Or(o.Interval, k.Interval), Count: cmp.Or(o.Count, k.Count)}, f.now())
	case api.Linger:
		f.linger = max(o, -1)
	case api.UserTimeout:
		f.conn.UserTimeout = time.Duration(o)
	case api.ReadBuffer:
		f.conn.ReadBuffer, f.conn.MaxReadBuffer = gv.BufferSize(int(o)), 0
		f.conn.UpdateWindow()
	case api.WriteBuffer:
		f.conn.WriteBuffer, f.conn.MaxWriteBuffer = gv.BufferSize(int(o)), 0
	case api.TTL:
		f.path.TTL = uint8(o)
		f.path.Resolve(nil)
	case api.Congestion:
		if !f.conn.SetCongestion(string(o), f.now()) {
			return syscall.ENOENT
		}
	case api.ReuseAddr, api.MaxSegment: // they matter before the handshake only
	default:
		return syscall.ENOPROTOOPT
	}
	f.markChanged()
	return nil
}

// Linger returns that option without an allocation. It is -1 if the option is off.
func (f *Flow) Linger() api.Linger { return f.linger }

// Option returns the value of an option.
func (f *Flow) Option(o api.Option) (api.Option, error) {
	switch o.(type) {
	case api.NoDelay:
		return api.NoDelay(!f.conn.Nagle), nil
	case api.KeepAlive:
		return api.KeepAlive(f.conn.KeepAlive()), nil
	case api.UserTimeout:
		return api.UserTimeout(f.conn.UserTimeout), nil
	case api.ReadBuffer:
		return api.ReadBuffer(f.conn.ReadBuffer), nil
	case api.WriteBuffer:
		return api.WriteBuffer(f.conn.WriteBuffer), nil
	case api.Linger:
		return f.linger, nil
	case api.ReuseAddr:
		return api.ReuseAddr(f.reuses), nil
	case api.TTL:
		return api.TTL(f.path.TTL), nil
	case api.MaxSegment:
		return api.MaxSegment(f.conn.MSS()), nil
	case api.Congestion:
		return api.Congestion(f.conn.Stats().Congestion), nil
	case api.RACK:
		return api.RACK(true), nil
	}
	return o, syscall.ENOPROTOOPT
}
